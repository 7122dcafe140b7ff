package main

import (
	"context"
	"fmt"
	"io"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/rpc"
)

// askReachability asks the members, through the agent, whether they can reach the agent's host and each
// other. The result is empty if the call fails, as it does with older agents.
func askReachability(ctx context.Context, s *session.Session) []doctor.ProbeReport {
	answer, _ := rpc.CallWithTimeout(ctx, s.Timeout, s.ProbeMembers, new(secgossipv1.ProbeMembersRequest))
	all := []doctor.ProbeReport{}
	for _, p := range answer.GetProbes() {
		h := doctor.ProbeReport{
			Node: p.GetNode(), Problem: p.GetProblem(), SeenFrom: p.GetSeenFrom(), Ways: cluster.OrEmpty(p.GetWays()),
		}
		for _, e := range p.GetEndpoints() {
			h.Endpoints = append(h.Endpoints, doctor.EndpointResult{
				Endpoint: e.GetEndpoint(), HasShortPacket: e.GetShort(),
				HasFullPacket: e.GetFull(), Stream: e.GetStream(),
			})
		}
		all = append(all, h)
	}
	return all
}

// routeSymbols maps the route between two members to its symbol in the reachability table.
var routeSymbols = map[string]string{"udp": "ok", "stream": "tcp", "none": "NO", "": "?"}

// maxNameWidth limits node names in the reachability table, so that 13 nodes fit into 80 columns.
const maxNameWidth = 20

// describeReach prints a matrix that shows which members can reach each other.
func describeReach(w io.Writer, all []doctor.ProbeReport) {
	if len(all) < 2 {
		return
	}
	fmt.Fprintln(w, "\nReachability between members (ok: UDP; tcp: only TCP; NO: not directly; ?: unknown):")
	title := []string{""}
	for i := range all {
		title = append(title, fmt.Sprint(i+1))
	}
	rows := [][]string{title}
	for i, from := range all {
		name := term.SafeText(from.Node)
		row := []string{fmt.Sprintf("%d %s", i+1, name[:min(len(name), maxNameWidth)])}
		for j, to := range all {
			if i == j {
				row = append(row, "-")
			} else {
				row = append(row, routeSymbols[from.Ways[to.Node]])
			}
		}
		rows = append(rows, row)
	}
	term.WriteTable(w, rows)
}
