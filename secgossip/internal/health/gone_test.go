package health

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/members"
)

// evictedMembers is a view of the cluster in which b was evicted.
type evictedMembers struct{ Members }

func (evictedMembers) Status(pki.Name) members.Status { return members.StatusEvicted }

func (evictedMembers) All() []members.Member {
	return []members.Member{{Name: "b", Status: members.StatusEvicted}}
}

func TestEvictionEndsTheWarningsAboutAMember(t *testing.T) {
	for warning, addCause := range map[string]func(*node){
		"in quarantine": func(n *node) { n.quarantine = map[string]string{"b": "for 1h"} },
		"issuing CAs of keepers end": func(n *node) {
			term := pki.Term{Signed: time.Now().Add(-pki.IssuerLife), Life: pki.IssuerLife}
			n.b.Credential.Roles = []pki.Role{pki.RoleKeeper}
			n.authorities = []pki.Description{{Class: "issuer", Name: "b", NotAfter: time.Now(), Term: term}}
		},
	} {
		runMonitorTest(t, func(t *testing.T, n *node, m *Monitor) {
			addCause(n)
			m.expectProblem(t, "before the eviction", warning)
			m.config.Members = evictedMembers{n}
			m.expectProblem(t, "after the eviction", "")
		})
	}
}
