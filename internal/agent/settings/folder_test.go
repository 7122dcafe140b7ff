package settings

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

func TestOnlyProgramsWithPlainNamesInTheFolderAreHandlers(t *testing.T) {
	at := homedir.Home(t.TempDir())
	if err := os.MkdirAll(filepath.Join(at.Handlers(), "lib"), 0o755); err != nil {
		t.Fatal(err)
	}
	write := func(content string, mode os.FileMode, names string) {
		for name := range strings.FieldsSeq(names) {
			if err := os.WriteFile(filepath.Join(at.Handlers(), name), []byte(content), mode); err != nil {
				t.Fatal(err)
			}
		}
	}
	write("true\n", 0o755, "deploy member-failed query-load named named-too action restart.sh")
	write("true\n", 0o755, "deploy~ deploy.bak .deploy.swp #deploy# deploy.dpkg-old deploy.rpmsave deploy.orig")
	write("true\n", 0o644, "forgotten lib.sh")
	write("", 0o755, "being-copied")
	write("text\n", 0o644, "README")
	requireNoError(t, os.Symlink("missing", filepath.Join(at.Handlers(), "broken")))
	chosen := mustParse(t, `
event-handler: ["user:x=/etc/secgossip/handlers/named --now", "user:y=/etc/secgossip/handlers/deploy-2"]
handlers: [{run: handlers/named-too}]
actions: {a: "sh '/etc/secgossip/handlers/action'"}
handler-groups: yes
handler-home: yes
handler-network: yes
`)
	chosen, _ = chosen.WithFolderHandlers(ListFolder(at)) // the next call replaces these handlers
	chosen, skipped := chosen.WithFolderHandlers(ListFolder(at))
	var got []string
	for _, spec := range chosen.Handlers[3:] {
		if own := spec.Settings; !own.Groups || !own.Home || !own.Network {
			t.Errorf("%s: got %+v, want groups, home and network", spec.Name, own)
		}
		got = append(got, strings.Replace(spec.String(), at.Handlers()+string(filepath.Separator), "", 1))
	}
	if want := []string{"user:deploy,set:deploy=deploy", "member-failed=member-failed", "query:load=query-load"}; !slices.Equal(got, want) {
		t.Errorf("got the handlers %q, want %q", got, want)
	}
	got = nil
	for _, file := range skipped {
		if !file.MayBeIntended {
			got = append(got, filepath.Base(file.Path)+": "+strings.Fields(file.Fix)[0])
		}
	}
	want := []string{"being-copied: copy", "broken: correct", "forgotten: chmod", "restart.sh: rename"}
	if !slices.Equal(got, want) {
		t.Errorf("got the skipped files and fixes %q, want %q", got, want)
	}
}

func TestCheckOfTheFolderGrowsLinearly(t *testing.T) {
	countAllocations := func(count int) float64 {
		text := "handlers:\n"
		var files []FolderEntry
		for i := range count {
			text += fmt.Sprintf("- run: /srv/handlers/job%d\n", i)
			files = append(files, FolderEntry{Path: fmt.Sprintf("/srv/handlers/job%d", i), Mode: 0o755, Size: 1})
		}
		chosen := mustParse(t, text)
		return testing.AllocsPerRun(1, func() {
			requireNoError(t, chosen.CheckFolderEntries(files))
			chosen.ListAdvice(files)
		})
	}
	if few, many := countAllocations(10), countAllocations(100); many > 20*few {
		t.Errorf("got %v allocations for 100 files, want at most 20 times the %v for 10", many, few)
	}
}
