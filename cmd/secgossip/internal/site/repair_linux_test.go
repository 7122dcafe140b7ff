package site

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// mustApply applies an order that the host must accept.
func mustApply(t *testing.T, home string, order Order, agent Agent) Report {
	t.Helper()
	got, err := Apply(homedir.Home(home), order, agent)
	if err != nil || got.Mistakes != "" {
		t.Fatalf("got the mistakes %q (%v), want none", got.Mistakes, err)
	}
	return got
}

// expectMistake applies an order that the host must refuse without a change.
func expectMistake(t *testing.T, home string, order Order, agent Agent, want string) {
	t.Helper()
	before := readTree(t, home)
	if got, err := Apply(homedir.Home(home), order, agent); err != nil || !strings.Contains(got.Mistakes, want) {
		t.Errorf("got the mistakes %q (%v), want %q", got.Mistakes, err, want)
	}
	expectTree(t, home, before)
}

func TestPruneKeepsTheEntryOfAProtectedProgramOfTheHost(t *testing.T) {
	for _, entry := range []string{"name: wipe", `on: "user:wipe", run: "exec 'HOME/handlers/wipe' --all"`} {
		home := newHome(t, "handlers/wipe", script)
		entry = strings.ReplaceAll("handlers: [{"+entry+", signers: HOME/signers/ops}]", "HOME", home)
		mustApply(t, home, Order{Files: filesOf("config.d/wipe.yaml", entry)}, new(fakeAgent))
		expectMistake(t, home, Order{Prune: true}, new(fakeAgent), `first remove "`+home+`/handlers/wipe"`)

		want := Report{Removed: []string{"config.d/wipe.yaml"}, LostSigners: []string{"handlers/wipe"}}
		expectReport(t, home, Order{Prune: true, IsDryRun: true, Files: filesOf("handlers/wipe", script)}, want)
		want.OnlyOnHost = want.LostSigners
		expectReport(t, home, Order{Prune: true, IsDryRun: true, IsCheck: true}, want)
		must(t, os.Remove(home+"/handlers/wipe"))
		expectReport(t, home, Order{Prune: true}, Report{Removed: want.Removed, Copies: "a folder"})
	}
}

func TestOnlyAnUnchangedHandlerMayStayBroken(t *testing.T) {
	home := newHome(t, "handlers/gone", script, "handlers/degraded", script, "handlers/good", script)
	entry := "handlers: [{name: gone, writable: /no/such/path, signers: " + home + "/signers/ops}]"
	writeFiles(t, home, "config.d/a.yaml", entry)
	agent := &fakeAgent{degraded: map[string]string{"handlers/degraded": "wrong processor"}}
	got := mustApply(t, home, Order{Files: filesOf("signers/ops", "")}, agent)
	if want := []string{"wrong processor", "/no/such/path"}; !slices.EqualFunc(got.Notes, want, strings.Contains) ||
		!slices.Equal(agent.titles, []string{"handlers/good"}) {
		t.Errorf("got the notes %q and a wait for %q, want %q and only handlers/good", got.Notes, agent.titles, want)
	}
	mustApply(t, home, Order{Files: filesOf("handlers/degraded", script+"#")}, agent)
	if !slices.Contains(agent.titles, "handlers/degraded") {
		t.Errorf("got a wait for %q, want a wait for the changed program", agent.titles)
	}
	for _, files := range [][]File{
		filesOf("handlers/gone", script+"#"), filesOf("config.d/a.yaml", strings.Replace(entry, "path", "other", 1)),
		filesOf("handlers/good", "#!/no/such/shell\n"),
	} {
		expectMistake(t, home, Order{Files: files}, agent, "/no")
	}
}

func TestSilentAgentGetsOnlySettingsAndSigners(t *testing.T) {
	home := newHome(t)
	files := filesOf("handlers/wipe", script, "config.d/wipe.yaml", "handlers: [{name: wipe, signers: /no/ops}]")
	mustApply(t, home, Order{Files: append(filesOf("handlers/old", script), files...)}, new(fakeAgent))
	programs := readTree(t, home+"/handlers")
	silent := &fakeAgent{listErr: errors.New("no answer")}

	if got := mustApply(t, home, Order{Files: filesOf("config.d/a.yaml", "profile: wan")}, silent); !got.IsAgentSilent {
		t.Errorf("got %+v, want a silent agent", got)
	}
	expectMistake(t, home, Order{Prune: true}, silent, "without its signers")
	order := Order{Prune: true, Files: append(filesOf("handlers/new", script, "signers/a", "1"), files...)}
	_, err := Apply(homedir.Home(home), order, silent)
	if want := "removed: handlers/old, handlers/new"; !strings.Contains(fmt.Sprint(err), want) || silent.reloads > 0 {
		t.Errorf("got %v and %d reloads, want %q and none", err, silent.reloads, want)
	}
	expectTree(t, home+"/handlers", programs)

	got := mustApply(t, home, order, new(fakeAgent))
	if !slices.Equal(slices.Concat(got.New, got.Removed), []string{"handlers/new", "handlers/old"}) {
		t.Errorf("got %+v after the restart, want only the changes of the two programs", got)
	}
}
