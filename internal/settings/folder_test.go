package settings

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/home"
)

func TestOnlyProgramsWithPlainNamesInTheFolderAreHandlers(t *testing.T) {
	at := home.Home(t.TempDir())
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
	chosen := Settings{
		EventHandlers: []string{"user:x=/etc/secgossip/handlers/named --now", "user:y=/etc/secgossip/handlers/deploy-2"},
		Handlers:      []HandlerSettings{{Run: "handlers/named-too"}},
		Actions:       map[string]string{"a": "sh '/etc/secgossip/handlers/action'"},
	}
	specs, warnings := chosen.FolderHandlers(ListFolder(at))
	var got []string
	for _, spec := range specs {
		got = append(got, strings.Replace(spec.String(), at.Handlers()+string(filepath.Separator), "", 1))
	}
	if want := []string{"user:deploy,set:deploy=deploy", "member-failed=member-failed", "query:load=query-load"}; !slices.Equal(got, want) {
		t.Errorf("got the handlers %q, want %q", got, want)
	}
	if len(warnings) != 2 || !strings.Contains(warnings[0], "chmod +x") || !strings.HasSuffix(warnings[1], "rename it to restart") {
		t.Errorf("got the warnings %q, want one for forgotten and one for restart.sh", warnings)
	}
}
