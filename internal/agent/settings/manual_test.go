package settings

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/test/pages"
)

func TestManualListsTheSettingsOfTheAgent(t *testing.T) {
	const page, heading = "../../../docs/reference/configuration.md", "## Settings"
	keys := slices.DeleteFunc(new(Settings).keys(), func(k key) bool { return k.name == RetiredKey })
	pages.Compare(t, "settings", pages.FirstColumn(t, page, heading), namesOf(keys))
	for _, row := range pages.Rows(t, page, heading) {
		i := slices.IndexFunc(keys, func(k key) bool { return k.name == row[0] })
		if i >= 0 && strings.ContainsAny(row[1], "123456789") && row[1] != keys[i].defaultText {
			t.Errorf("the page gives %s the default %s, want %s", row[0], row[1], keys[i].defaultText)
		}
	}
}

func TestManualListsTheSettingsOfAHandler(t *testing.T) {
	const page, heading = "../../../docs/reference/jobs.md", "## Handlers"
	pages.Compare(t, "settings", pages.FirstColumn(t, page, heading), namesOf(handlerKeys(new(handler.Spec), nil)))
	texts := map[string]string{
		"timeout":     handler.DefaultTimeout.String(),
		"concurrency": strconv.Itoa(handler.DefaultConcurrency),
		"queue":       strconv.Itoa(handler.DefaultQueue),
		"processes":   strconv.Itoa(handler.DefaultProcesses),
		"open-files":  strconv.Itoa(handler.DefaultOpenFiles),
	}
	sizes := map[string]uint64{
		"memory":       handler.DefaultMemory,
		"file-size":    handler.DefaultFileSize,
		"scratch-size": handler.DefaultScratchSize,
	}
	for _, row := range pages.Rows(t, page, heading) {
		if want, ok := texts[row[0]]; ok && row[1] != want {
			t.Errorf("the page gives %s the default %s, want %s", row[0], row[1], want)
		}
		if want, ok := sizes[row[0]]; ok {
			least, _, _ := strings.Cut(row[1], ",") // some defaults are higher on hosts with more memory
			if got, err := scalar.ParseSize(least); err != nil || got != want {
				t.Errorf("the page gives %s the default %s, want %d bytes", row[0], row[1], want)
			}
		}
	}
}

func TestManualListsTheSettingsOfAnAction(t *testing.T) {
	listed := pages.FirstColumn(t, "../../../docs/reference/jobs.md", "## Actions")
	pages.Compare(t, "settings", listed, namesOf(new(actionEntry).keys()))
}
