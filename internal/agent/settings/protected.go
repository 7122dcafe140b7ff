package settings

import (
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/parse/textfile"
)

// ListProtectedPrograms returns the programs of the folder of handlers to which a settings file gives signers. It does
// not inspect this machine, so a laptop can call it. It ignores mistakes, which the check of a host reports.
func ListProtectedPrograms(fileName string, content []byte, programs []string) (protected []string) {
	text, _ := textfile.Decode(content)
	values, _ := decodeFile(fileName, text)
	for _, entry := range slices.Concat(values.itemsOf("handlers"), values.itemsOf("actions")) {
		if entry.items.Text("signers") == "" {
			continue
		}
		command := entry.items.Text("run")
		if command == "" {
			command = folderPrefix + strings.TrimPrefix(entry.items.Text("name"), folderPrefix)
		}
		isMentioned := findMentionedPrograms(command, "handlers")
		for _, program := range programs {
			if isMentioned[program] {
				protected = append(protected, program)
			}
		}
	}
	return protected
}
