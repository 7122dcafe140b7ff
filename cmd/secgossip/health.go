package main

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/shell"
)

// healthView is a cluster's health as one agent sees it, as --json shows it.
type healthView struct {
	Cluster      string         `json:"cluster"`
	Node         string         `json:"node"`
	Members      map[string]int `json:"members"` // by status
	Epoch        uint64         `json:"epoch"`
	AgeSeconds   int64          `json:"age_s"`
	Keeper       string         `json:"keeper"`
	Silent       []string       `json:"silent"`   // failed, or alive and out of this agent's reach
	Behind       []string       `json:"behind"`   // alive, and not known to seal with the epoch in use
	Flapping     []string       `json:"flapping"` // failed and came back often of late
	ClockOffsetS int64          `json:"clock_offset_s"`
	Warnings     []warningView  `json:"warnings"`
	Advice       []warningView  `json:"advice"`    // nothing is broken, and there is something to do
	HeldBack     []warningView  `json:"held_back"` // what waits for an upgrade of some members

	evictedNames []string
	isAlone      bool              // no clock of another member could be compared with this host's
	sandbox      map[string]string // layers of handlers, as info has them
}

// warningView is something an operator should do.
type warningView struct {
	What string `json:"what"`
	Next string `json:"next"`

	Nodes    []string   `json:"nodes,omitempty"` // the hosts that have it; none: the cluster, or the agent's host
	Cause    string     `json:"cause,omitempty"`
	Severity string     `json:"severity,omitempty"`
	Since    *time.Time `json:"since,omitempty"`

	kind string // what it is about, as the agent says it
	step string // Next with the hosts of its commands: see package shell
	code error  // what the command ends with because of it
}

// healthAnswers are what an agent says about the health of its cluster.
type healthAnswers struct {
	info     *secgossipv1.GetInfoResponse
	keys     *secgossipv1.ListKeysResponse
	members  *secgossipv1.ListMembersResponse
	problems []*secgossipv1.Problem
}

// askHealth asks the agent for all that is shown.
func (s *session) askHealth(ctx context.Context) (healthView, error) {
	view, _, err := s.healthAndMembers(ctx)
	return view, err
}

// healthAndMembers returns the health of the cluster and the list of members that it is based on.
func (s *session) healthAndMembers(ctx context.Context) (healthView, *secgossipv1.ListMembersResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	var a healthAnswers
	var err error
	if a.info, err = s.GetInfo(ctx, new(secgossipv1.GetInfoRequest)); err != nil {
		return healthView{}, nil, err
	}
	if a.keys, err = s.ListKeys(ctx, new(secgossipv1.ListKeysRequest)); err != nil {
		return healthView{}, nil, err
	}
	if a.members, err = s.ListMembers(ctx, new(secgossipv1.ListMembersRequest)); err != nil {
		return healthView{}, nil, err
	}
	answer, err := s.ListProblems(ctx, new(secgossipv1.ListProblemsRequest))
	if s.isUnknownProcedure(err) {
		answer, err = &secgossipv1.ListProblemsResponse{Problems: problemsOfOldAgent(a)}, nil
	}
	if err != nil {
		return healthView{}, nil, err
	}
	a.problems = answer.GetProblems()
	return healthOf(a, time.Now()), a.members, nil
}

// problemsOfOldAgent returns what an agent without a list of problems reports in its other answers, and that there
// may be more.
func problemsOfOldAgent(a healthAnswers) []*secgossipv1.Problem {
	all := []*secgossipv1.Problem{{
		What:     "the agent has an earlier version, which does not list all problems",
		Cause:    "secgossip was upgraded here, and not on the host of that agent",
		Next:     "upgrade secgossip there, and restart the agent",
		Severity: "advice",
	}}
	add := func(what, next string, unanswered bool) {
		all = append(all, &secgossipv1.Problem{What: what, Next: next, Severity: "critical", Unanswered: unanswered})
	}
	sections := a.info.GetSections()
	for _, what := range slices.Sorted(maps.Keys(sections["problems"].GetValues())) {
		add(what, sections["problems"].GetValues()[what], false)
	}
	if files := slices.Sorted(maps.Keys(sections["disk"].GetValues())); len(files) > 0 {
		add("files cannot be written: "+strings.Join(files, ", "), "free disk space on the host of that agent", false)
	}
	if a.keys.GetKeeper() == "" {
		add("no live keeper: gossip keys are not rotated", "start the agent of a keeper", false)
	}
	for _, m := range a.members.GetMembers() {
		if m.GetStatus() == "failed" {
			add("no answer from "+m.GetName(), "look at its agent", true)
		}
		if m.GetFlapping() {
			all = append(all, &secgossipv1.Problem{What: "flapping: " + m.GetName(), Next: "look at its load and its network", Severity: "advice"})
		}
	}
	return all
}

// healthOf puts the answers together. The agent alone decides what is a problem.
func healthOf(a healthAnswers, now time.Time) healthView {
	figure := func(section, name string) string { return a.info.GetSections()[section].GetValues()[name] }
	offset, _ := time.ParseDuration(figure("clock", "offset")) // 0 if an older agent does not say
	epochs := keysStatus(a.keys, now)
	v := healthView{
		Cluster: figure("agent", "cluster"), Node: figure("agent", "name"),
		Members: make(map[string]int),
		Epoch:   epochs.Primary, AgeSeconds: epochs.AgeSeconds, Keeper: epochs.Keeper,
		Silent: []string{}, Behind: []string{}, Flapping: []string{}, ClockOffsetS: int64(offset.Seconds()), Warnings: []warningView{},
		Advice: []warningView{}, HeldBack: []warningView{},
		isAlone: figure("clock", "compared") == "0",
		sandbox: a.info.GetSections()["sandbox"].GetValues(),
	}
	for _, status := range statuses {
		v.Members[status] = 0
	}
	for _, m := range a.members.GetMembers() {
		v.Members[m.GetStatus()]++
		if m.GetFlapping() {
			v.Flapping = append(v.Flapping, m.GetName())
		}
		if m.GetStatus() == "evicted" {
			v.evictedNames = append(v.evictedNames, m.GetName())
		}
		if m.GetStatus() == "failed" || isLive(m.GetStatus()) && m.GetPath() == "" && m.GetName() != v.Node {
			v.Silent = append(v.Silent, m.GetName())
		}
	}
	for _, n := range epochs.Nodes {
		if isLive(n.Status) && n.State != "current" {
			v.Behind = append(v.Behind, n.Node)
		}
	}
	heldBack := a.info.GetSections()["held_back"].GetValues()
	for _, what := range slices.Sorted(maps.Keys(heldBack)) {
		v.HeldBack = append(v.HeldBack, warningView{What: what, Next: heldBack[what], step: heldBack[what]})
	}
	for _, p := range a.problems {
		v.add(p)
	}
	return v
}

// add shows a problem that the agent has listed.
func (v *healthView) add(p *secgossipv1.Problem) {
	w := warningView{
		What: p.GetWhat(), Next: p.GetNext(), step: shell.WriteStep(p.GetNext(), p.GetCommands()),
		Nodes: p.GetNodes(), Cause: p.GetCause(), Severity: p.GetSeverity(), kind: p.GetKind(), code: errUnhealthy,
	}
	if w.Cause == "" && len(w.Nodes) > 0 {
		w.Cause = "it is on another host, where `secgossip doctor` says more"
	}
	if p.GetSince() != nil {
		since := p.GetSince().AsTime()
		w.Since = &since
	}
	if p.GetUnanswered() {
		w.code = errNotReached
	}
	if p.GetSeverity() == "advice" {
		v.Advice = append(v.Advice, w)
	} else {
		v.Warnings = append(v.Warnings, w)
	}
}
