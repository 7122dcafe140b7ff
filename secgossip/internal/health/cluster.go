package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/problems"
)

// hostProblems returns the local problems of this host: unwritable files, a wrong clock, and the problems
// that the agent reports.
func (m *Monitor) hostProblems() (all []problem) {
	if files := m.config.Files.WriteFailures.Reasons(); len(files) > 0 {
		var reasons []string
		for _, file := range slices.Sorted(maps.Keys(files)) {
			reasons = append(reasons, fmt.Sprintf("%s (%s)", file, files[file]))
		}
		all = append(all, problem{
			key: "files", kind: problems.Disk, isShared: true, isDerived: true,
			summary: "files cannot be written: " + strings.Join(reasons, ", "),
			cause:   "the disk of this host is full or read-only",
			hint:    m.config.Files.WriteFailures.Remedy() + "; the agent retries every few seconds",
		})
	}
	view := m.config.Clock.View()
	switch {
	case view.IsOff():
		all = append(all, problem{
			key: "clock", replacedKey: "clocks", kind: problems.Clock, isShared: true, isDerived: true, isLogged: m.hasLasted("clock"), solvedMessage: clockSolvedMessage,
			summary: fmt.Sprintf("the clock of this host is wrong: the clocks of most members are %v ahead of it", view.Offset.Round(time.Second)),
			cause:   "the clock is not synchronized",
			hint:    "set the clock of that host: `timedatectl set-ntp true`",
		})
	case !view.HasMajority():
		all = append(all, problem{
			key: "clocks", replacedKey: "clock", kind: problems.Clock, isDerived: true, isLogged: m.hasLasted("clocks"), solvedMessage: clockSolvedMessage,
			summary: "clocks differ, and most of them do not agree with this agent's",
			cause:   "the clocks of some hosts are not synchronized",
			hint:    "set the clocks; `secgossip info` shows how many were compared",
		})
	}
	// An unauthenticated peer can fake this condition by replaying a recorded connection. Report it only
	// while no other member is alive, because then no other clock is available and the node has a problem
	// anyway.
	if ahead := m.config.Transport.Acceptance().ClockOffset; ahead != 0 && m.config.Members.Count() == 1 {
		all = append(all, problem{
			key: "untimely", kind: problems.Clock, isDerived: true,
			summary: fmt.Sprintf("members do not reach this host because clocks differ: theirs are %v ahead of it", ahead),
			cause:   "the clock of this host is wrong, or the clocks of the other hosts are",
			hint:    "set the clock of this host: `timedatectl set-ntp true`. If it is right, set the clocks of the other hosts",
		})
	}
	if m.config.AgentProblems == nil {
		return all
	}
	for _, p := range m.config.AgentProblems() {
		all = append(all, problem{
			key: "agent: " + p.What, kind: p.Kind, isShared: true,
			summary: p.What, cause: p.Cause, hint: p.Next, severity: p.Severity,
		})
	}
	return all
}

// clockLogDelay is how long a clock must be wrong before a warning is logged. A host that resumes from suspend
// may need a moment to set its clock.
const clockLogDelay = time.Minute

const clockSolvedMessage = "the clock is right again"

// hasLasted reports whether the problem with this key has existed for clockLogDelay.
func (m *Monitor) hasLasted(key string) bool {
	return time.Since(m.problemTimes.sinceWhen(key)) >= clockLogDelay
}

// memberClockProblems returns a problem for each member whose clock differs from the local clock by more than
// pki.Tolerance. These problems are only for the log, because each member shares the problem of its own clock. They
// are not logged while the local clock is unconfirmed.
func (m *Monitor) memberClockProblems() (all []problem) {
	isSure := m.config.Clock.View().HasMajority()
	for _, p := range m.config.Roster.ValidPeers() {
		if ahead, isKnown := m.config.Clock.OffsetOf(p); isKnown && ahead.Abs() > pki.Tolerance {
			key := "clock of " + string(p.Name)
			all = append(all, problem{
				key: key, solvedMessage: clockSolvedMessage, isDerived: true, isLogged: isSure && m.hasLasted(key) && m.config.Members.Status(p.Name) == members.StatusAlive,
				summary: fmt.Sprintf("the clock of a node is wrong: %s is %v ahead of this host", p.Name, ahead.Round(time.Second)),
				hint:    "set the clock of that host: `timedatectl set-ntp true`",
			})
		}
	}
	return all
}

// clusterProblems returns the problems of the cluster that every member can detect by itself.
func (m *Monitor) clusterProblems() (all []problem) {
	epoch := m.config.Epoch()
	if epoch == 0 {
		all = append(all, problem{
			key: "no epoch", kind: problems.Keys, isDerived: true,
			summary: "this agent has no gossip key yet: it fetches one from the first member it meets",
			cause:   "this agent has not reached a member yet",
			hint:    "add members to retry-join in its config.yaml, and read its log",
		})
	}
	all = append(all, m.missingKeeperProblems()...)
	if age := m.config.Clock.Cluster().Sub(m.config.EpochCreated()); epoch > 0 && age > 2*m.config.RotateEvery {
		all = append(all, problem{
			key: "old epoch", kind: problems.Keys, isDerived: true,
			summary: fmt.Sprintf("epoch %d should have been replaced", epoch),
			cause:   "the keepers cannot write their keyrings, or do not reach most members",
			hint:    "on a keeper, find the cause in the agent's log, and run `keeper: secgossip keys rotate`",
		})
	}
	caught := slices.DeleteFunc(slices.Sorted(maps.Keys(m.config.Members.ListQuarantined())), func(name string) bool {
		return m.config.Members.Status(pki.Name(name)) == members.StatusEvicted
	})
	if len(caught) > 0 {
		all = append(all, problem{
			key: "quarantine", kind: problems.Security, isDerived: true,
			summary: "in quarantine for false reports or invalid data: " + strings.Join(caught, ", "),
			cause:   "these hosts, or their networks, are compromised or faulty",
			hint:    "check these hosts; `secgossip evict NAME` revokes one. This agent's log shows the data that each has sent",
		})
	}
	return append(all, m.memberProblems(epoch)...)
}

// settleTime is how long a member may be unreachable or lack the gossip key before that is a problem. It
// counts from the startup of either node or from a key rotation. Members usually need one second.
const settleTime = 10 * time.Second

// missingKeeperProblems returns a problem if no keeper can act and no keeper is restarting.
func (m *Monitor) missingKeeperProblems() []problem {
	if m.config.ActingKeeper() != "" || slices.ContainsFunc(m.config.Members.All(), isRestartingKeeper) {
		return nil
	}
	missing := problem{
		key: "keeper", kind: problems.Keys, isDerived: true, logInterval: time.Hour,
		isLogged: m.config.Epoch() > 0 && m.config.Now().Sub(m.config.EpochCreated()) >= m.config.RotateEvery, // a rotation is due
		summary:  "no live keeper with a correct clock: gossip keys are not rotated",
		cause:    "the agents of all keepers are off, or their clocks are wrong",
		hint:     "start the agent of a keeper; on the host with the root key, `root: secgossip pki issue node NAME --role keeper --out DIR` creates another keeper",
	}
	// Another keeper would not help if the cause is on this host.
	switch isAlone := m.config.Members.Count() == 1; {
	case m.config.Clock.View().IsOff(), isAlone && m.config.Transport.Acceptance().ClockOffset != 0:
		missing.cause = "the clock of this host differs from the clocks of the members"
		missing.hint = "set the clock of this host: `timedatectl set-ntp true`"
	case isAlone:
		missing.cause = "this host reaches no member: their agents are off, a firewall blocks them, or the clock of this host is wrong"
		missing.hint = "start the agent of a keeper. If it runs, check the clock of this host with `timedatectl`, and its network with `secgossip doctor`"
	}
	return []problem{missing}
}

func isRestartingKeeper(member members.Member) bool {
	isAway := member.State == members.StateAway && member.Status != members.StatusFailed
	return member.Keeper && (isAway || isSettling(member))
}

// isSettling reports whether a member or this node started less than settleTime ago, so that the two may not
// have met yet.
func isSettling(member members.Member) bool {
	return (member.Status.IsLive() || member.State == members.StateUnseen) && time.Since(member.Since) < settleTime
}

// memberProblems returns problems for members that have failed, are unreachable, are flapping or use
// another epoch.
func (m *Monitor) memberProblems(epoch uint64) (all []problem) {
	var silent, behind, flapping []string
	isNewEpoch := time.Since(m.config.EpochUsedSince()) < settleTime
	for _, member := range m.config.Members.All() {
		if member.Flapping && member.Status.IsLive() {
			flapping = append(flapping, member.Name)
		}
		switch {
		case member.Name == string(m.config.Name):
		case member.Status == members.StatusFailed:
			silent = append(silent, member.Name)
		case !member.Status.IsLive(), isSettling(member):
		case member.Path == "", member.State == members.StateUnseen:
			silent = append(silent, member.Name)
		case epoch > 0 && member.Epoch != epoch && !isNewEpoch:
			behind = append(behind, member.Name)
		}
	}
	if len(silent) > 0 {
		all = append(all, problem{
			key: "silent", kind: problems.Members, isUnanswered: true, isDerived: true,
			summary: "no answer from " + strings.Join(silent, ", "),
			cause:   "their agents are off, or a firewall is between them and this host",
			hint:    "`secgossip members --detailed` shows their addresses; check their agents",
		})
	}
	if len(flapping) > 0 {
		all = append(all, problem{
			key: "flapping", kind: problems.Members, severity: problems.Advice, isDerived: true, // advice only: the members answer now
			summary: "flapping: " + strings.Join(flapping, ", ") + " failed and came back within a minute, three times in an hour",
			cause:   "their agents crash, or they or their networks are overloaded",
			hint:    "read the log of their agents, and check their load. This warning ends an hour after the first of the three failures",
		})
	}
	if len(behind) > 0 {
		all = append(all, problem{
			key: "behind", kind: problems.Keys, isUnanswered: true, isDerived: true,
			summary: fmt.Sprintf("not known to use epoch %d: %s", epoch, strings.Join(behind, ", ")),
			cause:   "they were away when it was distributed, or are busy",
			hint:    "they fetch it automatically within seconds; `secgossip status --wait converged` waits for it",
		})
	}
	return all
}
