package sandbox

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/fixture"
)

// Each row makes one step of the confinement fail. The program must then not run, and the error must name the
// step.
func TestNothingRunsWhenAStepOfTheConfinementFails(t *testing.T) {
	fixture.SkipIfShort(t)
	dir := writableFolder(t)
	program := script(t, "touch "+dir+"/ran")
	c := newConfinement(t, Config{Program: program, Writable: []string{dir}})
	for want, spoil := range map[string]func(*job){
		"the agent has ended":            func(j *job) { j.Parent = 1<<22 + 1 },
		"absent":                         func(j *job) { j.Work += "/absent" },
		"user ids are":                   func(j *job) { j.UID++ },
		"group ids are":                  func(j *job) { j.GID++ },
		"supplementary groups are":       func(j *job) { j.Groups = append(j.Groups, 54321) },
		"writable path":                  func(j *job) { j.Writable = append(j.Writable, dir+"/absent") },
		"landlock":                       func(j *job) { j.Readable = append(j.Readable, dir+"/absent") },
		"executing \"/no\\x00such\"":     func(j *job) { j.Argv = []string{"/no\x00such"} },
		"executing \"/bin/sh\": invalid": func(j *job) { j.Argv, j.Env = []string{"/bin/sh"}, []string{"A\x00=b"} },
	} {
		r := runSpoiled(t, c, spoil)
		if r.Started || r.Err == nil || !strings.Contains(r.Err.Error(), want) || r.ExitCode != -1 {
			t.Errorf("started %v, exit %d, err %v, want %q", r.Started, r.ExitCode, r.Err, want)
		}
	}
	isEmpty(t, dir)
}

// The spec lists a namespace that the agent has not created.
func TestNamespaceOfTheAgentIsRefused(t *testing.T) {
	needRoot(t)
	c := newConfinement(t, Config{Program: script(t, "exit 0")})
	r := runSpoiled(t, c, func(*job) { c.permissions.Network = true })
	if r.Started || r.Err == nil || !strings.Contains(r.Err.Error(), "the net namespace is the agent's") {
		t.Errorf("started %v, err %v, want a refusal", r.Started, r.Err)
	}
}

// The checks of the shim must fail in a process that is not confined.
func TestMissingCallFilterIsRefused(t *testing.T) {
	if err := verifyCalls(&spec{}, false); err == nil || !strings.Contains(err.Error(), "seccomp mode is 0") {
		t.Errorf("got %v, want that there is no filter", err)
	}
	if err := verifyIsolation(&spec{Namespaces: map[string]string{}}); err != nil {
		t.Errorf("without namespaces: %v", err)
	}
	id, err := namespaceID("net")
	if err != nil {
		t.Fatal(err)
	}
	if err := verifyIsolation(&spec{Namespaces: map[string]string{"net": id}}); err == nil {
		t.Error("the agent's own namespace passed")
	}
}

func TestBoundingSetIsVerified(t *testing.T) {
	needOrdinaryUser(t)
	c := newConfinement(t, Config{Program: script(t, "exit 0")})
	c.isolation = noIsolation // in a user namespace, the shim could empty the set
	r := runSpoiled(t, c, func(j *job) { j.EmptyBounding = true })
	if r.Started || r.Err == nil || !strings.Contains(r.Err.Error(), "dropping capability") {
		t.Errorf("started %v, err %v, want that capabilities cannot be dropped", r.Started, r.Err)
	}
}

func TestRootShimIsRefused(t *testing.T) {
	needRoot(t)
	c := newConfinement(t, Config{Program: script(t, "exit 0")})
	c.account = account{} // uid 0, which chooseAccount never returns
	r := runSpoiled(t, c, func(*job) {})
	if r.Started || r.Err == nil || !strings.Contains(r.Err.Error(), "user ids are 0 0 0") {
		t.Errorf("started %v, err %v, want a refusal", r.Started, r.Err)
	}
}

func TestGroupOfRootIsRefused(t *testing.T) {
	needRoot(t)
	c := newConfinement(t, Config{Program: script(t, "exit 0")})
	c.account.gid = 0
	r := runSpoiled(t, c, func(*job) {})
	if r.Started || r.Err == nil || !strings.Contains(r.Err.Error(), "group ids are 0 0 0") {
		t.Errorf("started %v, err %v, want a refusal", r.Started, r.Err)
	}
}

func TestShimWithoutAnAgentDoesNothing(t *testing.T) {
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = []string{shimName}
	cmd.Env = []string{}
	out, err := cmd.CombinedOutput()
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok || exit.ExitCode() != 1 {
		t.Errorf("got %v, %q, want exit code 1", err, out)
	}
}

func TestOtherProgramsAreNotTheShim(t *testing.T) {
	Main() // must return
}

func TestStatusShowsWhetherTheProgramStarted(t *testing.T) {
	for status, want := range map[string]struct {
		ready   bool
		problem string
	}{
		"":                  {false, ""},
		"ready\n":           {true, ""},
		"ready\nexecuting":  {true, "executing"},
		"landlock: missing": {false, "landlock: missing"},
		"read":              {false, "read"},
		"ready\nended x":    {true, "ended x"},
		"ended {}":          {false, "ended {}"},
		"ready\nended null": {true, "ended null"},

		`ready
ended {"Status":256}`: {true, ""},
	} {
		ready, end, problem := parseStatus(status)
		if end != nil && end.Status.ExitStatus() != 1 {
			t.Errorf("%q: exit status %d, want 1", status, end.Status.ExitStatus())
		}
		if ready != want.ready || problem != want.problem || (end != nil) != strings.Contains(status, "256") {
			t.Errorf("%q: %v, %v, %q, want %v, %q", status, ready, end, problem, want.ready, want.problem)
		}
	}
}

// runSpoiled runs the program with a spec or job that an agent would never send.
func runSpoiled(t testing.TB, c *Confinement, spoil func(*job)) Result {
	t.Helper()
	return c.attemptRun(t.Context(), openTestProgram(t, c.path), newTestRun("x", ""), func(r *preparedRun) error {
		spoil(r.job)
		return nil
	})
}
