package main

import (
	"context"
	"fmt"
	"io"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/doctor"
)

// askReachability asks members, through the agent, what gets from them to its host and to each other.
// Agents of earlier versions cannot say: then there is nothing to show.
func (s *session) askReachability(ctx context.Context) []doctor.Heard {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	all := []doctor.Heard{}
	answer, err := s.ProbeMembers(ctx, new(secgossipv1.ProbeMembersRequest))
	if err != nil {
		return all
	}
	for _, p := range answer.GetProbes() {
		h := doctor.Heard{Node: p.GetNode(), Problem: p.GetProblem(), SeenFrom: p.GetSeenFrom(), Ways: orEmpty(p.GetWays())}
		for _, e := range p.GetEndpoints() {
			h.Endpoints = append(h.Endpoints, doctor.HeardEndpoint{Endpoint: e.GetEndpoint(), Short: e.GetShort(), Full: e.GetFull(), Stream: e.GetStream()})
		}
		all = append(all, h)
	}
	return all
}

// wayText is how the table shows a way. What is not known is a question mark.
var wayText = map[string]string{"udp": "ok", "stream": "tcp", "none": "NO", "": "?"}

// maxNameWidth is how much of a name the table shows: with 13 nodes it has 80 columns then.
const maxNameWidth = 20

// describeReach draws who reaches whom.
func describeReach(w io.Writer, all []doctor.Heard) {
	if len(all) < 2 {
		return
	}
	fmt.Fprintln(w, "\nWho reaches whom (ok: by UDP; tcp: by TCP alone; NO: not directly; ?: not known):")
	title := []string{""}
	for i := range all {
		title = append(title, fmt.Sprint(i+1))
	}
	rows := [][]string{title}
	for i, from := range all {
		name := safeText(from.Node)
		row := []string{fmt.Sprintf("%d %s", i+1, name[:min(len(name), maxNameWidth)])}
		for j, to := range all {
			if i == j {
				row = append(row, "-")
			} else {
				row = append(row, wayText[from.Ways[to.Node]])
			}
		}
		rows = append(rows, row)
	}
	writeTable(w, rows)
}
