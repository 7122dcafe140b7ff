package guard

import (
	"cmp"
	"maps"
	"slices"

	"github.com/secgossip/secgossip/pki"
)

// IsTemporary reports whether a node has marked itself as a temporary host. A keeper is never temporary.
func (p *Peer) IsTemporary() bool {
	return p.Record.IsTemporary() && !p.Credential.HasRole(pki.RoleKeeper)
}

// Withhold sets the records that SharedPeers and Digest omit. A newer record of such a node is shared again.
func (r *Roster) Withhold(peers []*Peer) {
	digests := make(map[[32]byte]bool, len(peers))
	for _, p := range peers {
		digests[p.Digest] = true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !maps.Equal(digests, r.withheld) {
		r.withheld, r.validPeers = digests, nil
	}
}

// SharedPeers returns the nodes whose records are sent to other members. The caller must not modify the slice.
func (r *Roster) SharedPeers() []*Peer { return r.getValidPeers().shared }

// IsShared reports whether SharedPeers contains the node with this key hint.
func (r *Roster) IsShared(hint [8]byte) bool {
	peer := r.GetByKeyHint(hint)
	if peer == nil {
		return false
	}
	_, found := slices.BinarySearchFunc(r.SharedPeers(), peer, func(a, b *Peer) int {
		return cmp.Compare(a.Name, b.Name)
	})
	return found
}
