package cluster

import (
	"cmp"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/pki"
)

// KindText returns the kind of an identity for which the API only reports whether it is a client.
func KindText(isClient bool) string {
	if isClient {
		return pki.KindClient.String()
	}
	return pki.KindNode.String()
}

// GossipWait limits the wait for a revocation to reach a keeper. An agent that is no keeper answers before that.
const GossipWait = 2 * time.Second

// TermInUse returns the dates of an enrolled identity. For a client that discards its renewals, only the keeper that
// renews it has the earlier date.
func TermInUse(e *secgossipv1.Enrollment) *secgossipv1.Certificate {
	return cmp.Or(e.GetTokenInUse(), e.GetCertificate())
}
