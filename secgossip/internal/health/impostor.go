package health

import (
	"time"

	"github.com/secgossip/secgossip/internal/problem"
)

// impostorReportTime is how long a connection from an impostor is reported. It is long because an attacker
// needs only one connection for each gossip key.
const impostorReportTime = 24 * time.Hour

// impostorProblems returns a problem if another host has connected to a member with the keys of this node. It
// returns nil if that host runs an agent, because copyProblems reports such a host.
func (m *Monitor) impostorProblems() []problem.Problem {
	impostor := m.config.Transport.Acceptance().Impostor
	if time.Since(impostor.Time) > impostorReportTime ||
		impostor.Time.Sub(m.copies.lastEvidenceOf(m.config.Name)) < copyReportTime {
		return nil
	}
	return []problem.Problem{problem.KeysStolen.New(m.config.Name, impostor.Witness, impostor.Source)}
}
