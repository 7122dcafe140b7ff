package health

import (
	"fmt"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/problems"
)

// impostorReportTime is how long a connection from an impostor is reported. It is long because an attacker
// needs only one connection for each gossip key.
const impostorReportTime = 24 * time.Hour

// impostorProblems returns a problem if another host has connected to a member with the keys of this node. It
// returns nil if that host runs an agent, because copyProblems reports such a host.
func (m *Monitor) impostorProblems() []problem {
	impostor := m.config.Transport.Acceptance().Impostor
	if time.Since(impostor.Time) > impostorReportTime || impostor.Time.Sub(m.copies.lastEvidenceOf(m.config.Name)) < copyReportTime {
		return nil
	}
	return []problem{{
		key:      "impostor",
		summary:  fmt.Sprintf("another host uses the keys of node %s: %s saw it at %s", m.config.Name, impostor.Witness, impostor.Source),
		cause:    "the home of this node was copied, and the copy can fetch gossip keys",
		hint:     fmt.Sprintf("run `secgossip evict %s`, find out how its home was copied, and enroll the host again", m.config.Name),
		kind:     problems.Security,
		isShared: true,
	}}
}
