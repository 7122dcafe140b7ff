package site

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/test/fixture"
)

func TestMain(m *testing.M) {
	handler.ShimMain()
	fixture.ShareTestProgram()
	os.Exit(m.Run())
}

// fakeAgent counts reloads, and fails as the test has chosen.
type fakeAgent struct {
	isStopped              bool
	reloads                int
	titles                 []string
	reloadErr, handlersErr error
	degraded               map[string]string
	listErr                error
	onReload               func()
	state                  *AgentState
}

func (a *fakeAgent) IsRunning() bool { return !a.isStopped }

func (a *fakeAgent) ListDegraded() (map[string]string, error) { return a.degraded, a.listErr }

func (a *fakeAgent) ReadState() (AgentState, error) {
	if a.state == nil {
		return AgentState{}, errors.New("no answer")
	}
	return *a.state, nil
}

func (a *fakeAgent) Reload() ([]string, error) {
	if a.onReload != nil {
		a.onReload()
	}
	a.reloads++
	if a.reloads == 1 {
		return nil, a.reloadErr
	}
	return nil, nil
}

func (a *fakeAgent) AwaitHandlers(titles []string) error {
	a.titles = titles
	return a.handlersErr
}

// newHome returns a home with the given files. Its settings work without a free port and without a full sandbox.
func newHome(t *testing.T, pairs ...string) string {
	home := t.TempDir()
	must(t, os.Chmod(home, 0o755))
	writeFiles(t, home, append(pairs, "node/key", "", "config.d/00-setup.yaml", "handler-sandbox: reduced\n",
		"config.yaml", "bind: 127.0.0.1:0\nrpc-addr: 127.0.0.1:0\n")...)
	return home
}

func expectReport(t *testing.T, home string, order Order, want Report) Report {
	t.Helper()
	got, err := Apply(homedir.Home(home), order, new(fakeAgent))
	must(t, err)
	want.HasAgent, want.hasKnownFile = true, got.hasKnownFile
	if want.Copies != "" {
		want.Copies = cmp.Or(got.Copies, want.Copies) // the name is random
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got  %+v\nwant %+v", got, want)
	}
	return got
}

func TestApplyLosesNoFileOfTheAdministrator(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	home := newHome(t, "signers/replaced", "by hand", "signers/other", "", "signers/equal", "1")
	order := Order{Files: filesOf("signers/replaced", "1", "signers/equal", "1", "signers/edited", "1", "handlers/a", script)}
	want := Report{
		New: []string{"signers/edited", "handlers/a"}, Changed: []string{"signers/replaced"},
		OnlyOnHost: []string{"signers/other"},
	}
	before := readTree(t, home)
	expectReport(t, home, Order{Files: order.Files, IsDryRun: true}, want)
	expectTree(t, home, before)

	want.Copies = "a folder"
	copies := expectReport(t, home, order, want).Copies
	expectTree(t, copies, map[string]string{"signers/replaced": "-rw-r--r-- by hand"})
	expectTree(t, filepath.Join(home, "handlers"), map[string]string{"a": "-rwxr-xr-x " + script})
	expectReport(t, home, order, Report{OnlyOnHost: want.OnlyOnHost})

	writeFiles(t, home, "signers/edited", "by hand")
	foreign := []string{"signers/edited", "signers/other"}
	expectReport(t, home, Order{Files: filesOf("signers/replaced", "2")},
		Report{Changed: want.Changed, OnlyOnHost: []string{"handlers/a", "signers/edited", "signers/equal", "signers/other"}})
	removed := []string{"handlers/a", "signers/equal", "signers/replaced"}
	copies = expectReport(t, home, Order{Prune: true}, Report{Removed: removed, OnlyOnHost: foreign, Copies: "a folder"}).Copies
	expectTree(t, copies, map[string]string{
		"handlers/a": "-rwxr-xr-x " + script, "signers/equal": "-rw-r--r-- 1", "signers/replaced": "-rw-r--r-- 2",
	})
}

func TestHostListRemovesFilesUnlessThatLooksLikeAMistake(t *testing.T) {
	home := newHome(t)
	entry := "handlers: [{name: a, signers: " + home + "/signers/ops}]"
	protected := filesOf("handlers/a", script, "config.d/a.yaml", entry)
	apply := func(files []File) Order { return Order{Files: files, IsComplete: true} }
	mustApply(t, home, apply(slices.Concat(protected, filesOf("handlers/b", script))), new(fakeAgent))
	if got := mustApply(t, home, apply(protected), new(fakeAgent)); !slices.Equal(got.Removed, []string{"handlers/b"}) {
		t.Errorf("removed %q, expected the deleted handler", got.Removed)
	}
	expectMistake(t, home, apply(protected[:1]), new(fakeAgent), "would lose their signers: handlers/a")
	expectMistake(t, home, apply(filesOf("handlers/c", script)), new(fakeAgent), "would remove all files")
	expectMistake(t, home, apply(nil), new(fakeAgent), "would remove all files")
	if got := mustApply(t, home, Order{IsComplete: true, Prune: true}, new(fakeAgent)); len(got.Removed) != 2 {
		t.Errorf("removed %q with --prune, expected both files", got.Removed)
	}
}

func TestNoProgramDisplacesAnother(t *testing.T) {
	var files []File
	for i := range settings.MaxFolderHandlers + 1 {
		files = append(files, File{fmt.Sprint("handlers/job-", i), []byte(script)})
	}
	if err := checkFiles(files); err == nil || checkFiles(files[1:]) != nil {
		t.Errorf("got %v, expected a refusal of only the last program", err)
	}
	home := newHome(t, "handlers/own", script)
	must(t, os.Chmod(home+"/handlers/own", 0o755))
	expectMistake(t, home, Order{Files: files[1:]}, new(fakeAgent), "more than 256 programs")
}

func TestCheckRefusesWithThePathsOfTheHome(t *testing.T) {
	home := newHome(t, "handlers/a", script)
	before := readTree(t, home)
	for _, c := range []struct{ name, content, want string }{
		{"config.d/a.yaml", "handlers: [", home + "/config.d/a.yaml: line"},
		{"config.d/a.yaml", "handlers: [{name: a, user: nosuchuser}]", "nosuchuser"},
		{"config.d/a.yaml", "handlers: [{name: a, writable: /no/such/path}]", `"/no/such/path" does not exist`},
		{"config.d/a.yaml", "handlers: [{name: b, network: yes}]", `"handlers/b" has no effect`},
		{"config.d/a.yaml.txt", "tag: {a: b}", "because of its name"},
		{"handlers/a", "#!/no/such/shell\n", `interpreter of "` + home + `/handlers/a"`},
		{"handlers/b", "\ufeff" + script, "byte-order mark"},
	} {
		agent := new(fakeAgent)
		got, err := Apply(homedir.Home(home), Order{Files: filesOf(c.name, c.content, "signers/a", "")}, agent)
		if err != nil || !strings.Contains(got.Mistakes, c.want) || agent.reloads > 0 {
			t.Errorf("%q: got %q (%v) and %d reloads, want %q and none", c.content, got.Mistakes, err, agent.reloads, c.want)
		}
		expectTree(t, home, before)
	}
}

func TestHostChecksNamesAndSizes(t *testing.T) {
	home := newHome(t)
	before := readTree(t, home)
	for _, files := range [][]File{
		filesOf("node/key", "a"), filesOf("signers/../node/key", "a"), filesOf("config.yaml", ""),
		filesOf("config.d/00-setup.yaml", ""), filesOf("signers/a", "1", "signers/a", "2"), filesOf("signers/a\n", ""),
		{{"signers/a", make([]byte, maxTotalSize)}, {"signers/b", make([]byte, 1)}},
	} {
		if _, err := Apply(homedir.Home(home), Order{Files: files}, new(fakeAgent)); err == nil {
			t.Errorf("%q: got no error, want a refusal", files[0].Name)
		}
		expectTree(t, home, before)
	}
}

func TestHostRestoresItsFilesIfTheAgentRefusesThem(t *testing.T) {
	refusal := errors.New("refused")
	for _, agent := range []*fakeAgent{{reloadErr: refusal}, {handlersErr: refusal}} {
		home := newHome(t, "signers/a", "by hand")
		before := readTree(t, home)
		_, err := Apply(homedir.Home(home), Order{Files: filesOf("signers/a", "", "config.d/a.yaml", "")}, agent)
		if !errors.Is(err, refusal) || agent.reloads != 2 {
			t.Errorf("got %v and %d reloads, want the refusal and 2", err, agent.reloads)
		}
		expectTree(t, home, before)
	}
}

func TestHandlerThatLosesItsSignersIsNamed(t *testing.T) {
	home := newHome(t)
	programs := filesOf("handlers/a", script, "handlers/b", script, "handlers/c", script,
		"signers/ops", "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI"+strings.Repeat("A", 43))
	entries := func(text string) []File {
		return append(filesOf("config.d/a.yaml", strings.ReplaceAll(text, "HOME", home)), programs...)
	}
	agent := new(fakeAgent)
	got, err := Apply(homedir.Home(home), Order{Files: entries(`handlers: [{name: a, signers: HOME/signers/ops},
  {on: "user:x", run: HOME/handlers/b, signers: HOME/signers/ops}, {name: c, signers: HOME/signers/ops}]`)}, agent)
	if want := []string{"user:x=" + home + "/handlers/b", "handlers/a", "handlers/c"}; err != nil ||
		got.Mistakes != "" || got.Notes != nil || !slices.Equal(agent.titles, want) {
		t.Fatalf("got %+v (%v) with the handlers %q, want no finding and %q", got, err, agent.titles, want)
	}
	expectReport(t, home, Order{IsDryRun: true, Files: entries("profile: wan\nhandlers: [{name: c, signers: HOME/signers/ops}]")},
		Report{Changed: []string{"config.d/a.yaml"}, LostSigners: []string{"handlers/a", "handlers/b"}, Restart: []string{"profile"}})
	withoutKeys := append(entries("handlers: [{name: c, signers: HOME/signers/ops}]")[:1], programs[:3]...)
	got, err = Apply(homedir.Home(home), Order{IsDryRun: true, Prune: true, Files: withoutKeys}, agent)
	if want := `"handlers/c" will refuse every client`; err != nil || !strings.Contains(strings.Join(got.Notes, "\n"), want) {
		t.Errorf("got the notes %q (%v), want %q", got.Notes, err, want)
	}
}

func TestNewProgramWithoutAnEntryArrivesAfterTheReload(t *testing.T) {
	home := newHome(t)
	program := "-rwxr-xr-x " + script
	agent := &fakeAgent{onReload: func() { expectTree(t, home+"/handlers", map[string]string{"listed": program}) }}
	_, err := Apply(homedir.Home(home), Order{Files: filesOf("handlers/listed", script, "handlers/plain", script,
		"config.d/a.yaml", "handler-network: yes\nhandlers: [{name: listed}]")}, agent)
	must(t, err)
	expectTree(t, home+"/handlers", map[string]string{"listed": program, "plain": program})
}

func TestWithoutAnAgentApplyOnlyChecksAndCopies(t *testing.T) {
	home, agent := newHome(t), &fakeAgent{isStopped: true}
	got, err := Apply(homedir.Home(home), Order{Files: filesOf("signers/a", "1")}, agent)
	if err != nil || got.HasAgent || agent.reloads > 0 {
		t.Errorf("got %+v (%v) and %d reloads, want no agent and no reload", got, err, agent.reloads)
	}
	expectTree(t, filepath.Join(home, "signers"), map[string]string{"a": "-rw-r--r-- 1"})
}
