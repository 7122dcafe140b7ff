package health

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/members"
)

func TestEvictionEndsTheWarningAboutAnIssuer(t *testing.T) {
	runMonitorTest(t, func(t *testing.T, n *node, m *Monitor) {
		term := pki.Term{Signed: time.Now().Add(-pki.IssuerLife), Life: pki.IssuerLife}
		n.b.Credential.Roles = []pki.Role{pki.RoleKeeper}
		n.authorities = []pki.Description{{Class: "issuer", Name: "b", NotAfter: time.Now(), Term: term}}
		m.expectProblem(t, "before the eviction", "issuing keys need renewal")
		n.members = []members.Member{{Name: "b", Status: members.StatusEvicted}}
		m.expectProblem(t, "after the eviction", "")
	})
}
