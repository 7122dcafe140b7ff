package cluster

import (
	"time"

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
