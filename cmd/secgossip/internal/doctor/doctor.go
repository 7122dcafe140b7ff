// Package doctor finds out why a host does not start or does not join its cluster.
//
// Every result is a Finding: a problem, its cause, and the command that fixes it. CheckHost runs the agent's own
// startup checks, and adds checks of the certificate, the disk, DNS and the clock. CheckReachability
// interprets the probes that other members sent to this host. Bundle collects settings, files and logs
// without secrets, so that the user can share them.
package doctor

import (
	"time"

	"github.com/secgossip/secgossip/internal/problem"
)

// The categories of findings.
const (
	Settings    = "settings"    // the settings files
	Home        = "home"        // missing, damaged or mismatched files in the home
	Permissions = "permissions" // owners and modes of files
	Certificate = "certificate" // an expired or revoked certificate
	Clock       = "clock"
	Limits      = "limits"    // limits of locked memory and open files
	Addresses   = "addresses" // addresses that the agent listens on or advertises
	Names       = "names"     // DNS names of the members to join
	Disk        = "disk"
	Handlers    = "handlers" // handler programs and their sandbox
	Agent       = "agent"    // whether the agent runs and answers
	Client      = "client"   // the client identity that calls the agent
	Network     = "network"  // connectivity to and from other hosts
	Cluster     = "cluster"  // other problems that the agent reports
)

// Finding is a problem in the JSON format of doctor, status, top and ui.
type Finding struct {
	Code        string      `json:"code"`            // stable name of the kind of problem
	Check       string      `json:"check,omitempty"` // category of doctor, such as Settings or Disk
	Description string      `json:"what"`
	Cause       string      `json:"cause,omitempty"`
	NextStep    string      `json:"next"` // Fix as text
	Fix         problem.Fix `json:"-"`

	// Only the problems that an agent reports have the remaining fields.
	Nodes        []string  `json:"nodes,omitempty"` // affected hosts; empty for the whole cluster or the agent's host
	Severity     string    `json:"severity,omitempty"`
	StartTime    time.Time `json:"since,omitzero"`
	Kind         string    `json:"-"` // category of the agent, such as "handlers"
	IsUnanswered bool      `json:"-"` // the problem is only that members do not answer
	Authors      []string  `json:"-"` // hosts whose agents have written NextStep
}

// FormatStep returns the next step for display. The step of another host appears as that host's suggestion.
func (f Finding) FormatStep() string { return problem.FormatSuggestion(f.Authors, f.NextStep) }

// NewFinding converts p to the JSON format. check is the category of doctor, or "".
func NewFinding(check string, p problem.Problem) Finding {
	return Finding{
		Code: p.Code, Check: check, Description: p.String(), Cause: p.Cause, NextStep: p.Next,
		Fix: problem.FixOf(&p),
	}
}

// NewStatusFinding converts a problem to a Finding for `status`, which also shows the severity and the kind.
func NewStatusFinding(p problem.Problem) Finding {
	f := NewFinding("", p)
	f.Severity, f.Kind = string(p.Severity), string(p.Kind)
	return f
}

// FormatHints replaces the next step of each finding with its formatted fix.
func FormatHints(format func(problem.Fix) string, lists ...[]Finding) {
	for _, list := range lists {
		for i := range list {
			list[i].NextStep = format(list[i].Fix)
		}
	}
}
