//go:build linux

package sim

import (
	"cmp"
	"os"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/test/sim/kernel"
)

// backup holds the output of `backup`, or a snapshot of the whole disk.
type backup struct {
	archive  string
	snapshot *kernel.Disk
	madeAt   time.Time
}

// takeArchive returns the output of `backup`, which lacks the events and values of the host.
func (h *host) takeArchive() *backup {
	return &backup{archive: h.mustRun(passphrase, "backup", "-", "--passphrase-file", "-"), madeAt: time.Now()}
}

func (s *step) backUpRandomHost() { s.backUp(s.pickHost()) }

func (s *step) backUp(h *host) {
	switch begun := time.Now(); {
	case h.isOff || h.hasTrouble(paused) || h.faults[restoreGroup] || s.hadTrouble(wrongClock, begun):
	case s.oneIn(2):
		s.sayf("a snapshot of %s is made", h.name)
		h.backup = &backup{snapshot: h.Disk.Snapshot(), madeAt: begun}
	default:
		s.sayf("a backup of %s is made", h.name)
		r := h.runCommand(passphrase, "backup", "-", "--passphrase-file", "-")
		if r.code == 0 {
			h.backup = &backup{archive: r.stdout, madeAt: begun}
		}
		s.expectUnlessf(cmp.Or(h.excuseAgent(begun), h.excuseDisk(begun)), commandsWork, r.code == 0,
			"backup on %s ended with %v", h.name, r)
	}
}

// restoreHost replaces the disk of a host by its latest backup.
func (s *step) restoreHost() {
	h := s.pickHost()
	if h.backup == nil {
		s.backUp(h)
	}
	if h.backup == nil || h.isPinned || h.faults[diskGroup] || s.hadTrouble(wrongClock, time.Now()) {
		return
	}
	hasState := func(m *host) bool { return m != h && !m.knownAt.IsZero() && !m.hadTrouble(wiped, s.recoveredAt) }
	if h.backup.madeAt.Before(s.recoveredAt) && !slices.ContainsFunc(s.members, hasState) {
		return // no disk would hold the epoch and the evictions of the last recovery
	}
	s.injectFault(h, runGroup, func() {
		s.injectFault(h, diskGroup, func() { s.injectFault(h, restoreGroup, func() { s.restoreBackup(h, h.backup) }) })
	})
}

func (s *step) restoreBackup(h *host, b *backup) {
	s.sayf("FAULT on %s: its disk is replaced by the copy from %s", h.name, formatOffset(b.madeAt.Sub(s.begunAt)))
	h.cutPower()
	defer s.beginPeriod(wiped, h).endPeriod()
	for _, v := range h.tags {
		v.endedAt = time.Time{} // any former tags may return
	}
	if b.snapshot != nil {
		h.Disk.Restore(b.snapshot)
	} else {
		h.Do(func() { must(os.RemoveAll(home)) })
		h.writeFile("/backup", b.archive, 0o600)
		h.mustRun(passphrase, "restore", "/backup", "--passphrase-file", "-")
	}
	h.writeSettings()
	h.startAgent()
}
