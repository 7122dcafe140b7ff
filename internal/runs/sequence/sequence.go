// Package sequence orders the events of one origin, which is the agent that has accepted them from clients. The origin
// numbers its events, so their order depends on no clock and no client.
package sequence

// Position is the place of an event in the sequence of its origin. The zero value is an unknown position.
type Position struct {
	Node   uint64 // short hash of the origin's signing key
	RunID  uint32 // random; a restart of the origin begins a new sequence
	Number uint32 // begins at 1; the events of a signed batch share a number
}

// SharesSequence reports whether both positions are known, and belong to the same run of one origin.
func (p Position) SharesSequence(other Position) bool {
	return p.Number > 0 && other.Number > 0 && p.Node == other.Node && p.RunID == other.RunID
}
