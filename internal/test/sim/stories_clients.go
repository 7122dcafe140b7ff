//go:build linux

package sim

import (
	"slices"
	"strings"
	"time"
)

// This file has stories about the rights and the renewal of clients.

// loseKeeperOfClients loses and evicts a keeper just after it has issued two clients. The other keeper has seen only
// the client job, which must keep working. The client scripts must be listed, and must start no handler.
//
// Past fault: After the loss of their keeper, a client failed once, and another client started handlers on one host
// only.
func (s *step) loseKeeperOfClients() {
	s.foundCluster(plainTraits(3, 2))
	keeper, lost, h := s.members[0], s.members[1], s.members[2]
	time.Sleep(2 * s.healingTime())
	invite := func(name string) string {
		return s.admin.mustRun("", addressTo(lost, []string{"invite", "client", name, "--grant", "admin"})[1:]...)
	}
	job := &client{machine: s.addMachine("job")}
	job.mustRun(invite("job"), "enroll")
	s.callAgent(job, keeper, "members")
	h.mustRun(invite("scripts"), "enroll")
	h.mustRun("", addressTo(h, []string{"members"})...)
	time.Sleep(3 * time.Second)
	e := s.beginHostEviction(lost)
	lost.cutPower()
	time.Sleep(2 * detectionTime)
	s.evictIdentity(e, keeper)

	r := s.callAgent(s.admin, keeper, "pki", "list")
	s.expectf(commandsWork, strings.Contains(r.stdout, `"scripts"`) && strings.Contains(r.stdout, `"partial"`),
		"got %v, want a partial list with the client scripts", r)
	r = h.runCommand("", addressTo(h, []string{"event", "work"})...)
	s.expectf(commandsWork, r.code == exitRefused && strings.Contains(r.stderr, "needs a new invitation"),
		"got %v, want that the client scripts needs a new invitation", r)
	r = s.fireEvent(job, h, s.newEvent("work", filter{}), waitDone)
	s.expectf("honest clients stay accepted", r.code == 0, "the first event of the job ended with %v", r)
}

// addGrantToGuest adds a grant to a client that lasts one day. The client must still end after that day.
//
// Past fault: A further grant ended the time limit of a client.
func (s *step) addGrantToGuest() {
	s.foundCluster(plainTraits(3, 1))
	guest, keeper := s.addMachine("guest"), s.members[0]
	guest.mustRun(keeper.mustRun("", "invite", "client", "guest", "--grant", "members:read", "--life", "1d"), "enroll")
	time.Sleep(time.Hour)
	guest.mustRun(keeper.mustRun("", "invite", "client", "guest", "--again", "--grant", "keys:read"), "enroll")
	guest.mustRun("", "members")
	s.passWeeks(1)
	r := guest.runCommand("", "members")
	s.expectf(commandsWork, r.code != 0, "got %v, want that the client has ended", r)
}

// revokeExtendedToken revokes a token at another keeper, while an open invitation adds a grant to that token. The
// invitation must not restore the grants, even after a restart of its keeper.
func (s *step) revokeExtendedToken() {
	s.foundCluster(plainTraits(3, 2))
	guest, keeper := s.addMachine("guest"), s.members[0]
	guest.mustRun(keeper.mustRun("", "invite", "client", "guest", "--grant", "members:read"), "enroll")
	line := keeper.mustRun("", "invite", "client", "guest", "--again", "--grant", "keys:read")
	keeper.killAgent()
	keeper.startAgent()
	time.Sleep(time.Minute)
	var report struct{ Identities []identity }
	keeper.runCommand("", "--json", "pki", "list").decodeJSON(&report)
	i := slices.IndexFunc(report.Identities, func(one identity) bool { return one.Name == "guest" })
	s.admin.mustRun("", addressTo(s.members[1], []string{"evict", "token." + report.Identities[i].Token})...)
	r := guest.runCommand(line, "enroll")
	s.expectf(commandsWork, strings.Contains(r.stderr, "revoked or replaced"), "got %v, want a closed invitation", r)
	r = guest.runCommand("", "members")
	s.expectf(commandsWork, r.code == exitRefused, "got %v, want that the client stays revoked", r)
}
