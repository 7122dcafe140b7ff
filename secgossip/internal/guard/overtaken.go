package guard

import "slices"

// A restarted node counts its incarnations from 1 again. memberlist ignores its new tags until the node exceeds the
// incarnation of its earlier run. The node learns that incarnation in a push/pull, which it cannot start if all members
// are behind NAT.

// isOvertaken reports whether an earlier run has claimed other tags with the same or a higher incarnation.
func (node *nodeClaims) isOvertaken() bool {
	current, earlier := node.currentClaim, node.earlierClaim
	return current != nil && earlier != nil && current.Incarnation <= earlier.Incarnation && current.Tags != earlier.Tags
}

// noteClaimLocked queues a node for TakeOvertaken if an earlier run has overtaken its new claim.
func (f *Filter) noteClaimLocked(p *Peer) {
	if f.claims.getNodeClaims(p).isOvertaken() && !slices.Contains(f.overtaken, p.Name) {
		f.overtaken = append(f.overtaken, p.Name)
	}
}

// TakeOvertaken returns a node whose tags need a push/pull, or nil. It returns a node at most once for each claim.
func (f *Filter) TakeOvertaken() *Peer {
	f.mu.Lock()
	defer f.mu.Unlock()
	for len(f.overtaken) > 0 {
		p := f.config.Roster.Get(f.overtaken[0])
		f.overtaken = f.overtaken[1:]
		if p != nil && p.Name != f.config.LocalName && f.claims.getNodeClaims(p).isOvertaken() {
			return p
		}
	}
	return nil
}
