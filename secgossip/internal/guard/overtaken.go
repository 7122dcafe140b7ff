package guard

import "slices"

// A restarted node counts its incarnations from 1 again. memberlist ignores its new tags until the node exceeds the
// incarnation of its earlier run. The node learns that incarnation in a push/pull, which NAT can prevent. So
// members also send it by packet; see NewReturnRequest.

// isOvertaken reports whether an earlier run has claimed other tags with the same or a higher incarnation.
func (node *nodeClaims) isOvertaken() bool {
	current, earlier := node.currentClaim, node.earlierClaim
	return current != nil && earlier != nil && current.Incarnation <= earlier.Incarnation && current.Tags != earlier.Tags
}

// noteClaimLocked queues a node for NextOvertaken if an earlier run has overtaken its new claim.
func (f *Filter) noteClaimLocked(p *Peer) {
	if f.claims.getNodeClaims(p).isOvertaken() && !slices.Contains(f.overtaken, p.Name) {
		f.overtaken = append(f.overtaken, p.Name)
	}
}

// IsRestartHidden reports whether members list an earlier run of this node with incarnation 1. memberlist then finds
// nothing to refute, so no gossip carries the record of the new run.
func (f *Filter) IsRestartHidden() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	node := f.claims.nodes[f.config.LocalName]
	return node != nil && node.earlierClaim != nil && node.highestIncarnation() == 1
}

// NextOvertaken returns a node that needs a higher incarnation, or nil. Successive calls return all such nodes in turn.
func (f *Filter) NextOvertaken() *Peer {
	f.mu.Lock()
	defer f.mu.Unlock()
	for len(f.overtaken) > 0 {
		p := f.config.Roster.Get(f.overtaken[0])
		f.overtaken = f.overtaken[1:]
		if p != nil && p.Name != f.config.LocalName && f.claims.getNodeClaims(p).isOvertaken() {
			f.overtaken = append(f.overtaken, p.Name)
			return p
		}
	}
	return nil
}
