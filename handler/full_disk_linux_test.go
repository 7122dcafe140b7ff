package handler

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// fillInodes uses all inodes of a result of mountSmallDisk.
func fillInodes(t *testing.T, dir string) {
	for range 100 {
		if _, err := os.MkdirTemp(dir, ""); errors.Is(err, syscall.ENOSPC) {
			return
		}
	}
	t.Fatal("got room for 100 folders, want a full disk")
}

// The disk has no room for a journal.
func TestValueRunsOnAFullDiskAndAnEventDoesNot(t *testing.T) {
	d, results := &testDisk{folder: mountSmallDisk(t)}, make(chan Result, 10)
	fillInodes(t, d.folder)
	r := d.launch(t, reportTo(results, valueHandler(script(t, "cat"))))
	e := deliver(r, deployEvent("v1", 1))
	waitUntil(t, "the job cannot record a start", func() bool {
		return strings.Contains(r.Stats()[0].Degraded, syscall.ENOSPC.Error())
	})
	deliver(r, deployValue("v2", 2))
	if got := receive(t, results); got.Stdout.String() != "v2\n" {
		t.Errorf("got %q and %v, want only a run for the value", got.Stdout, got.Err)
	}
	if got := d.listRuns(e.EventID)[0]; got.HasRun() {
		t.Errorf("got %+v, want no start for the event", got)
	}
}

// A value fails, and an event follows when only the reserve of the journal is left.
func TestRestartOnAFullDiskUndoesNoRollback(t *testing.T) {
	for payload, isRollback := range map[string]bool{"good": true, "": false, "worse": false} {
		full := mountSmallDisk(t)
		runHost(t, func(t *testing.T, h *testHost) {
			h.testDisk = &testDisk{folder: full}
			h.restart()
			value := h.runEvent(KindValue, "deploy", "bad")
			h.engine.SetValues(nil) // no retry may precede the restart
			saved := h.readFile(valuesFileName)
			fillInodes(t, full)
			h.runEvent(KindUser, "deploy", payload)
			h.restart()
			h.restart()
			if got := h.readFile(valuesFileName); got != saved {
				t.Fatalf("got the new file %s, want a full disk", got)
			}
			deliver(h.engine, value)
			synctest.Sleep(time.Minute)
			if got := len(h.results); (got == 0) != isRollback {
				t.Errorf("after the event %q: got %d runs for the value, want runs: %t", payload, got, !isRollback)
			}
		}, valueHandler(`read text; [ "${text:-good}" = good ]`))
	}
}

func TestRollbackRunsOnAFullDisk(t *testing.T) {
	skipIfShort(t)
	full := mountSmallDisk(t)
	results, spec := make(chan Result, 10), valueHandler(script(t, "cat; "+installAskProgram(t)+" restart"))
	spec.Settings.Actions = map[string]string{"restart": "true"}
	r := launch(t, Config{
		Specs: []Spec{spec}, OnResult: func(r Result) { results <- r },
		ScratchRoot: full, Table: TableConfig{Folder: full},
	})
	// The start of the runner can free an inode after the disk was filled. The next round takes that inode too.
	for round := 1; round == 1 || !r.values.isUnsaved.Load(); round++ {
		if round > 5 {
			t.Fatal("the values were saved in each round, want a full disk")
		}
		fillInodes(t, full)
		text := "good-" + strconv.Itoa(round)
		deliver(r, deployValue(text, uint64(round)))
		if got := receive(t, results); got.Stdout.String() != text+"\n0 \n" {
			t.Fatalf("got %q and %v, want a run with its action although nothing can be saved", got.Stdout, got.Err)
		}
	}
}

// mountSmallDisk returns a file system with 100 inodes.
func mountSmallDisk(t *testing.T) string {
	needRoot(t)
	dir := folder(t)
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "nr_inodes=100,mode=755"); err != nil {
		missing.SkipPrivilegedf(t, "cannot mount a file system: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return dir
}
