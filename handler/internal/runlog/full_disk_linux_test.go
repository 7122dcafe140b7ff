package runlog

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/test/disktest"
)

// fillDisk uses all free space of a small file system.
func fillDisk(t *testing.T, folder string) (free func()) {
	path := filepath.Join(folder, "filler")
	if err := os.WriteFile(path, make([]byte, 4<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want a full disk", err)
	}
	return func() { check(t, os.Remove(path)) }
}

// runUntilFull runs events until a start fails. It returns the number of runs.
func runUntilFull(t *testing.T, l *Log, newDelivery func(int) Delivery) (count int) {
	for ; count < 10_000; count++ {
		d := newDelivery(count)
		if !d.IsQuery {
			d.ClientKey = make([]byte, 32)
		}
		ref := deliverTo(l, d, "app")[0]
		err := l.Begin(ref, newStart(false))
		if errors.Is(err, syscall.ENOSPC) {
			return count
		}
		check(t, err)
		l.End(ref, Result{State: outcome.Failed, Reason: "exit code 2", End: time.Now()})
	}
	t.Fatalf("got %d runs, want a full disk", count)
	return count
}

func TestFullDiskKeepsItsRunsAndRecovers(t *testing.T) {
	folder := disktest.MountTmpfs(t, "size=2m")
	l := startLog(t, folder)
	free := fillDisk(t, folder)
	count := runUntilFull(t, l, newEvent)
	if count < 200 {
		t.Errorf("got %d runs on the full disk, want at least 200", count)
	}
	check(t, l.Close())

	l = openLog(t, folder)
	checkStates(t, l, newEvent(count-2), outcome.Failed)
	checkNoStart(t, l, newEvent(count-1), "app")
	waiting := deliverTo(l, newEvent(count), "app")[0]
	if waiting == (Ref{}) {
		t.Fatal("got no job for the event whose start has failed, want a queued job")
	}
	free()
	check(t, l.Begin(waiting, newStart(false)))
	check(t, l.Close())
	checkStates(t, openLog(t, folder), newEvent(count), outcome.Interrupted)
}

func TestBusyJobsLeaveRoomForTheCleanUp(t *testing.T) {
	folder := disktest.MountTmpfs(t, "size=2m")
	l := startLog(t, folder)
	free := fillDisk(t, folder)
	runUntilFull(t, l, newQuery)
	const burst = 5000
	for number := range burst {
		deliverTo(l, newEvent(10_000+number), "app")
		check(t, l.Sync())
	}
	runJob(t, l, newEvent(20_000), "clean", outcome.Done)

	free()
	runJob(t, l, newEvent(20_001), "app", outcome.Done)
	check(t, l.Close())
	l = openLog(t, folder)
	checkStates(t, l, newEvent(20_000), outcome.Done)
	checkStates(t, l, newEvent(10_000+burst-1), outcome.Queued)
}

// An earlier release needs one entry for a query, and two entries for an event.
func TestUpgradeOnAFullDiskAllowsAsManyRunsAsBefore(t *testing.T) {
	for entries, newDelivery := range map[int]func(int) Delivery{1: newQuery, 2: newEvent} {
		folder := disktest.MountTmpfs(t, "size=1m")
		writeFile(t, folder, FileName, newEarlierJournal())
		free := fillDisk(t, folder)
		l := openLog(t, folder)
		count := runUntilFull(t, l, newDelivery)
		if want := (os.Getpagesize()/entrySize - 1) / entries; count != want {
			t.Errorf("got %d runs, want %d", count, want)
		}
		check(t, l.Close())

		l = openLog(t, folder)
		checkNoStart(t, l, newDelivery(0), "app")
		free()
		check(t, l.Sync())
		check(t, l.Close())

		l = openLog(t, folder)
		checkNoStart(t, l, newDelivery(1), "app")
		if entries == 2 {
			checkNoStart(t, l, newDelivery(2), "renamed")
		}
		runJob(t, l, newDelivery(count), "app", outcome.Done)
	}
}
