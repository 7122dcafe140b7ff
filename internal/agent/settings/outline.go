package settings

import (
	"fmt"

	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/parse/textfile"
)

// Outline holds the parts of one settings file that a laptop can check without the host.
type Outline struct {
	Definitions []Definition
	// Unfiltered has the names of the entries with `run` and without `on`, which run for every event.
	Unfiltered []string
}

// Definition is a single setting, a tag or an action. A later file replaces a definition with the same label.
type Definition struct {
	Label       string // such as `handler-timeout` or `"role" in tag`
	Text        string
	IsRequested bool // for an action: an entry of the same file lists it
}

// ReadOutline returns the outline of a settings file. It ignores mistakes, which the check of a host reports.
func ReadOutline(fileName string, content []byte) (outline Outline) {
	text, _ := textfile.Decode(content)
	values, _ := decodeFile(fileName, text)
	isRequested := make(map[string]bool)
	for _, entry := range values.itemsOf("handlers") {
		for _, action := range entry.items.itemsOf("actions").split(scalar.SplitWords) {
			isRequested[scalar.Trim(action.text)] = true
		}
		name := entry.items.Text("name")
		if name != "" && entry.items.Text("run") != "" && len(entry.items.itemsOf("on")) == 0 {
			outline.Unfiltered = append(outline.Unfiltered, name)
		}
	}
	for _, k := range new(Settings).keys() {
		for _, item := range values.itemsOf(k.name) {
			definition := Definition{Label: k.name, Text: scalar.Trim(item.text)}
			switch k.kind {
			case List, handlerList: // later files add to a list
				continue
			case Table:
				definition.Label = fmt.Sprintf("%q in %s", item.key, k.name)
				definition.IsRequested = k.name == "actions" && isRequested[item.key]
			}
			outline.Definitions = append(outline.Definitions, definition)
		}
	}
	return outline
}
