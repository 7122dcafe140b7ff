package handler

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/fixture"
)

func TestPreforkedShimRunsOneJobAndEnds(t *testing.T) {
	fixture.SkipIfShort(t)
	results := make(chan Result, 1)
	r := launch(t, Config{Specs: []Spec{everyEvent(script(t, "echo ran"))}, OnResult: func(r Result) { results <- r }})
	c := r.handlers[0].confine
	for range 3 {
		waitUntil(t, "a shim waits", func() bool { return c.Preforked() != 0 })
		before := c.Preforked()
		r.Dispatch(Event{Kind: KindUser, Name: "x"})
		if got := receive(t, results); !got.wasPreforked || got.Stdout.String() != "ran\n" {
			t.Errorf("by the pre-forked shim %t, %q, %v, want that it ran", got.wasPreforked, got.Stdout, got.Err)
		}
		waitUntil(t, "another shim waits", func() bool { return c.Preforked() != 0 && c.Preforked() != before })
		fixture.WaitForExit(t, "the first", before)
	}
	if got := r.Stats()[0]; got.BySpare != 3 || got.Runs != 3 {
		t.Errorf("a shim was waiting for %d of %d runs, want all", got.BySpare, got.Runs)
	}
}

func TestReloadAndCloseEndUnusedShims(t *testing.T) {
	fixture.SkipIfShort(t)
	root := folder(t)
	altered, taken, kept := everyEvent(script(t, "exit 0")), everyEvent(script(t, "exit 0")), everyEvent(script(t, "exit 0"))
	altered.Name, taken.Name, kept.Name = "altered", "taken", "kept"
	r := launch(t, Config{Specs: []Spec{altered, taken, kept}, ScratchRoot: root})
	pids := func() (list []int) {
		for _, w := range r.handlers {
			waitUntil(t, "a shim waits", func() bool { return w.confine.Preforked() != 0 })
			list = append(list, w.confine.Preforked())
		}
		return list
	}
	before := pids()
	altered.Settings.Processes = 7
	reload(t, r, altered, kept)
	fixture.WaitForExit(t, "what was for handlers of before", before[:2]...)
	after := pids()
	if after[1] != before[2] {
		t.Error("an unchanged handler has another shim")
	}
	closeRunner(t, r)
	fixture.WaitForExit(t, "every shim", after...)
	isEmpty(t, root)
	r.handlers = nil
}

// A killed agent cannot clean up, so the kernel must end the shim.
func TestPreforkedShimEndsWithItsAgent(t *testing.T) {
	fixture.SkipIfShort(t)
	needConfinement(t)
	dir, scratch := writableFolder(t), folder(t)
	agent := exec.Command("/proc/self/exe")
	agent.Args = []string{doomedAgent, script(t, "touch "+dir+"/ran"), dir, scratch, string(KindMemberJoin)}
	agent.Stderr = os.Stderr
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = agent.Process.Kill() }) // in case the test fails earlier
	var shims []int
	waitUntil(t, "a shim waits", func() bool {
		shims = fixture.Children(t, agent.Process.Pid)
		for _, pid := range shims {
			text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
			left, err := filepath.Glob(scratch + "/*/outside")
			if strings.Contains(string(text), "\nSeccomp:\t2\n") && strings.HasPrefix(string(command), shimName) && err == nil && len(left) == 0 {
				return true
			}
		}
		return false
	})
	if err := agent.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = agent.Wait() // the error only reports the kill
	fixture.WaitForExit(t, "the shim", shims...)
	isEmpty(t, dir)
}

// In a burst, one run takes the pre-forked shim, and the other runs start their own shims without waiting.
func TestBurstTakesThePreforkedShimAndStartsTheRest(t *testing.T) {
	fixture.SkipIfShort(t)
	dir := writableFolder(t)
	const atOnce = 3
	spec := everyEvent(script(t, fmt.Sprintf("touch %s/$SERF_USER_LTIME\nuntil [ -e %[1]s/go ]; do sleep 0.01; done", dir)))
	spec.Settings = Settings{Concurrency: atOnce, Writable: []string{dir}}
	results := make(chan Result, atOnce)
	r := launch(t, Config{Specs: []Spec{spec}, OnResult: func(r Result) { results <- r }})
	c := r.handlers[0].confine
	waitUntil(t, "a shim waits", func() bool { return c.Preforked() != 0 })
	for i := range atOnce {
		r.Dispatch(Event{Kind: KindUser, Name: "x", LTime: uint64(i)})
	}
	waitUntil(t, "all run", func() bool { names, err := filepath.Glob(dir + "/*"); return err == nil && len(names) == atOnce })
	if pid := c.Preforked(); pid != 0 {
		t.Errorf("a shim (%d) waits while there are as many runs as there may be", pid)
	}
	write(t, dir+"/go", "", 0o644)
	shims := 0
	for range atOnce {
		got := receive(t, results)
		if !got.Done() {
			t.Errorf("exit %d, %v, %s", got.ExitCode, got.Err, got.Stderr)
		}
		if got.wasPreforked {
			shims++
		}
	}
	if shims != 1 {
		t.Errorf("%d runs took a pre-forked shim, want one", shims)
	}
}
