package manual

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/secgossip/secgossip/internal/test/machine"
)

func runInShell(m *machine.Machine, script string) (string, error) {
	return m.Run("sh", "-c", "set -e; cd; "+script)
}

// runOnTerminal runs a script on a terminal, and types a passphrase for each prompt. It returns the final screen.
func runOnTerminal(m *machine.Machine, script string) (string, error) {
	out, err := m.Run("sh", "-c",
		`cd; yes 'only a test' | head -n 5 | NO_COLOR=1 script --echo never -eqc "set -e; stty cols 200; $0" /dev/null`,
		script)
	cursorUp, erase := regexp.MustCompile(`\x1b\[(\d+)A`), regexp.MustCompile(`\x1b\[\d*[AJK]|[\r\n]`)
	var screen []string
	for line := range strings.Lines(out) {
		for _, match := range cursorUp.FindAllStringSubmatch(line, -1) {
			count, _ := strconv.Atoi(match[1])
			screen = screen[:len(screen)-count]
		}
		screen = append(screen, erase.ReplaceAllString(line, ""))
	}
	return strings.Join(screen, "\n"), err
}
