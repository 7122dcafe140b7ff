//go:build linux

package sim

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

const (
	passphrase = "only a simulation\n"
	maxMembers = 8
)

// foundCluster creates a cluster and two clients with the commands of the manual.
func (s *step) foundCluster(t traits) {
	s.traits = t
	s.logf("traits: %+v", t)
	s.network.Internet.SetDelay(t.roundTrip*2/5, t.roundTrip/2)
	s.network.Internet.SetLossRate(t.lossRate)
	first := s.newHost()
	first.isKeeper = true
	first.mustRun(passphrase, "init", "--cluster", "sim", "--node", first.name, "--advertise", first.Addr.String(),
		"--passphrase-file", "-")
	s.addMember(first)
	time.Sleep(time.Second)
	s.admin = s.enrollClient("admin", "admin")
	for len(s.members) < t.keepers {
		s.mustGrow(s.issueKeeper())
	}
	for len(s.members) < t.hosts {
		s.mustGrow(s.enrollHost(first))
	}
	if t.isAged {
		s.awaitPromise("members are alive", recoveryTime, s.verifyAllMembers)
		s.passWeeks(1)
	}
	s.awaitPromise("members are alive", recoveryTime, s.verifyAllMembers)
	s.markRecovered()
}

func (s *step) mustGrow(h *host) *host {
	if h == nil {
		s.abortf("commands work without faults", "a new host cannot get its identity")
	}
	return h
}

// enrollClient invites a client through the first keeper.
func (w *world) enrollClient(name, grant string) *client {
	c := &client{machine: w.addMachine(name)}
	c.mustRun(w.members[0].mustRun("", "invite", "client", name, "--grant", grant), "enroll")
	return c
}

// enrollHost invites a host through a keeper and starts its agent. It returns nil if a command fails.
func (s *step) enrollHost(keeper *host) *host {
	h := s.newHost()
	h.IsBehindNAT, h.inviter, keeper.isPinned = s.traits.hasNAT && s.oneIn(2), keeper, true
	s.sayf("%s invites %s (behind NAT: %t)", keeper.name, h.name, h.IsBehindNAT)
	r := s.admin.runCommand("", addressTo(keeper, []string{"invite", h.name})[1:]...)
	s.checkCommand(s.admin, keeper, "invite", r)
	if r.code == 0 {
		since := r.begunAt
		r = h.runCommand(r.stdout, "enroll", "--advertise", h.Addr.String())
		e := cmp.Or(keeper.excuseAgent(since), keeper.excuseDisk(since),
			notHealedYet.onlyIf(h.hadPathTrouble(keeper, since)))
		s.expectUnlessf(e, "invited hosts enroll", r.code == 0, "enroll on %s ended with %v", h.name, r)
	}
	if r.code != 0 {
		s.sayf("  -> %.170v", r)
		return nil
	}
	s.addMember(h)
	return h
}

// issueKeeper creates the home of a keeper with the root key, copies it to a new host, and starts its agent. It returns
// nil if the command fails.
func (s *step) issueKeeper() *host {
	h, first := s.newHost(), s.members[0]
	h.isKeeper, first.isPinned = true, true
	s.sayf("%s issues the keeper %s", first.name, h.name)
	out := "/" + h.name
	r := first.runCommand(passphrase, "pki", "issue", "node", h.name, "--role", "keeper", "--out", out,
		"--advertise", h.Addr.String(), "--passphrase-file", "-")
	if r.code != 0 {
		s.sayf("  -> %.170v", r)
		return nil
	}
	first.Do(func() {
		must(filepath.WalkDir(out, func(path string, entry fs.DirEntry, err error) error {
			target := home + path[len(out):]
			if err == nil && entry.IsDir() {
				h.Do(func() { err = os.MkdirAll(target, 0o700) })
			} else if err == nil {
				var content []byte
				content, err = os.ReadFile(path)
				h.writeFile(target, string(content), 0o600)
			}
			return err
		}))
	})
	s.addMember(h)
	return h
}

func (m machine) writeFile(path, content string, mode fs.FileMode) {
	m.Do(func() {
		must(os.MkdirAll(filepath.Dir(path), 0o700))
		must(os.WriteFile(path, []byte(content), mode))
	})
}

// canGrow reports whether a step may add a host. A certificate from a wrong clock is useless; see clockIsWrong.
func (w *world) canGrow() bool {
	return len(w.members) < min(maxMembers, w.traits.hosts+2) && !w.hadTrouble(wrongClock, time.Now())
}

func (s *step) inviteHost() {
	if s.canGrow() {
		s.tryNewHost(s.enrollHost(pick(s, s.keepers()...)))
	}
}

func (s *step) addKeeper() {
	if s.canGrow() && !s.members[0].hasTrouble(down|paused) {
		s.tryNewHost(s.issueKeeper())
	}
}

// tryNewHost waits until a new host lists an earlier member as alive, and then uses the new host as an operator would.
func (s *step) tryNewHost(h *host) {
	for tries := 0; h != nil && h.isMember() && tries < 5; tries++ {
		time.Sleep(2 * time.Second)
		listed, _ := s.listMembers(h, filter{})
		isMet := func(m *host) bool { return !m.knownAt.IsZero() && listed[m.name].Status == "alive" }
		if slices.ContainsFunc(s.members, isMet) {
			time.Sleep(2*time.Second + 10*s.traits.roundTrip)
			if !h.hadTrouble(anyTrouble, h.createdAt.Add(time.Millisecond)) && !s.hadTrouble(lostState, s.recoveredAt) {
				h.joinedAt = time.Now()
			}
			s.fireEvent(s.admin, h, s.newEvent("work", s.pickFilter()), waitDone)
			return
		}
	}
}
