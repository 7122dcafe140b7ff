//go:build linux

package sim

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"
)

// This file has the procedures of the manual that need the root key. Each begins in a recovered cluster of three or
// more hosts, and the caller checks the next recovery.

// Paths of the backup with the root key, and of its passphrase.
const rootFile, passphraseFile = "/root.backup", "/root.pass"

// carryRootKey moves the root key from the first keeper into a backup, and copies that backup to a machine.
func (w *world) carryRootKey(to machine) {
	first := w.members[0]
	first.mustRun(passphrase, "pki", "move-root", rootFile, "--passphrase-file", "-")
	first.Do(func() {
		content, err := os.ReadFile(rootFile)
		must(err)
		to.writeFile(rootFile, string(content), 0o600)
	})
	to.writeFile(passphraseFile, passphrase, 0o600)
}

func withRootKey(args ...string) []string {
	return append(args, "--root-file", rootFile, "--passphrase-file", passphraseFile)
}

// pickSuccessor returns a host that can replace the first keeper, or nil. Keepers come first, as the manual advises.
func (w *world) pickSuccessor() *host {
	for _, h := range slices.Concat(w.keepers()[1:], w.members[1:]) {
		if !h.IsBehindNAT {
			return h
		}
	}
	return nil
}

// switchOffOneOf cuts the power of a random host until the next recovery. It returns that host.
func (s *step) switchOffOneOf(hosts []*host) *host {
	h := pick(s, hosts...)
	time.Sleep(saveTime)
	s.sayf("FAULT on %s until the end of the round: %s", h.name, powerCut)
	h.cutPower()
	s.fault.Go(func() { s.keepDownFor(h, day) })
	time.Sleep(detectionTime)
	return h
}

// loseFirstKeeper destroys the first keeper, and issues its name to a new host, as in docs/guides/first-host.md. All
// hosts and clients must keep working.
func (s *step) loseFirstKeeper() {
	lost, helper := s.members[0], pick(s, s.members[1:]...)
	s.carryRootKey(helper.machine)
	s.sayf("FAULT on %s: the host and its disk are lost", lost.name)
	lost.cutPower()
	defer s.beginPeriod(wiped, lost).endPeriod()
	lost.Do(func() { must(os.RemoveAll(home)) })
	lost.tags.proposeVersion(lost.tags[0].value)
	time.Sleep(s.upTo(2 * detectionTime))
	s.fireWork(helper, filter{}, waitBriefly)
	s.changeValue(s.admin, helper, s.values[0], "set")
	helper.Do(func() { must(os.MkdirAll(os.TempDir(), 0o700)) })
	packed := helper.mustRun("", withRootKey("pki", "issue", "node", lost.name, "--role", "keeper",
		"--advertise", lost.Addr.String(), "--out", "-")...)
	lost.mustRun(packed, "enroll")
	lost.joinedAt, lost.knownAt = time.Time{}, time.Time{}
	lost.writeSettings()
	lost.startAgent()
}

// signTrustList treats the first keeper as stolen while another host is off, as in emergency.md. The stolen
// keeper keeps running.
func (s *step) signTrustList() {
	stolen, next := s.members[0], s.pickSuccessor()
	if next == nil {
		return
	}
	others := s.membersWhere(func(h *host) bool { return h != stolen && h != next })
	s.carryRootKey(next.machine)
	away := s.switchOffOneOf(others)
	e := s.beginHostEviction(stolen)
	s.members, next.isKeeper = append([]*host{next}, others...), true
	var names []string
	for _, h := range s.hosts {
		if h.isMember() {
			names = append(names, h.name)
		} else if h.eviction == nil {
			h.eviction = &eviction{world: s.world, isComplete: true} // the list omits the temporary hosts
		}
	}
	r := next.runCommand("", withRootKey("--json", "evict", stolen.name, "--stay", strings.Join(names, ","))...)
	s.sayf("%s signs a trust list: %v", next.name, r)
	s.checkExitCode("evict --stay", r, exitSilent)
	s.checkConfirmedTrustList(next, r)
	e.confirmedAt[next] = time.Now()
	for _, v := range s.values { // the list ends all values
		v.changes = append(v.changes, &change{isUnset: true, isAccepted: true, client: s.admin, begunAt: time.Now()})
	}
	time.Sleep(s.healingTime())
	for _, h := range s.membersWhere(func(h *host) bool { return h != away }) {
		r := s.askAgent(h, "members")
		s.expectf("trust lists end all clients", r.code != 0, "%s accepts the former administrator: %v", h.name, r)
	}
	s.admin, s.ci = s.enrollClient("new-admin", "admin"), nil
}

// replaceRootKey runs `pki rotate` while a host is off, as in docs/guides/keys.md. That host must follow when it
// returns.
func (s *step) replaceRootKey() {
	first, others := s.members[0], s.membersWhere(func(h *host) bool { return !h.isKeeper })
	args := withRootKey("pki", "rotate", "--create-passphrase-file", "/new.pass")
	s.carryRootKey(first.machine)
	if len(others) > 0 {
		args = append(args, "--without", s.switchOffOneOf(others).name)
	}
	r := first.runCommand("", args...)
	s.sayf("%s replaces the root key: %v", first.name, r)
	s.expectf("the root key is replaced", r.code == 0, "got %v", r)
}

// replaceRootKeyWithoutKeeper skips a stopped keeper. The command and that keeper must name the repair.
func (s *step) replaceRootKeyWithoutKeeper() {
	s.foundCluster(plainTraits(2, 2))
	first, away := s.members[0], s.members[1]
	s.carryRootKey(first.machine)
	away.stopAgent(syscall.SIGINT)
	r := first.runCommand("",
		withRootKey("pki", "rotate", "--create-passphrase-file", "/new.pass", "--without", away.name)...)
	s.expectf("the root key is replaced", r.code == 0 && strings.Contains(r.stderr, "pki issue node"), "got %v", r)
	away.startAgent()
	s.awaitPromise("status is true", recoveryTime, func() error {
		if report, r := s.askStatus(first); !report.hasWarning(first, away, "missed the root key rotation") {
			return fmt.Errorf("status lacks the keeper that has missed the root key: %v", r)
		}
		return nil
	})
}
