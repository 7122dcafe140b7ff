package persist

import "time"

// MissedEvent describes a group of events that were addressed to this node but never delivered. If the events
// expired, Name is set. If no member stored them any more, only Origin is known.
type MissedEvent struct {
	Name      string    `cbor:"1,keyasint,omitempty"`
	Principal string    `cbor:"2,keyasint,omitempty"` // client that signed the latest event
	Origin    string    `cbor:"3,keyasint,omitempty"` // node that accepted the events from the client; empty if unknown
	Count     uint64    `cbor:"4,keyasint"`
	IssuedAt  time.Time `cbor:"5,keyasint"`           // when the latest event was signed or, without Name, given up
	NotedAt   time.Time `cbor:"6,keyasint"`           // when this node noticed the latest miss
	LTime     uint64    `cbor:"7,keyasint,omitempty"` // highest Lamport time of the events

	// FormerIDs is unused. Files of earlier releases have up to 32 ids here, and the decoder refuses an unknown key.
	FormerIDs [][16]byte `cbor:"8,keyasint,omitempty"`

	// Payload is the SHA-256 of the payload of the events. It is nil if the events may have different payloads.
	Payload []byte `cbor:"9,keyasint,omitempty"`
}

// HasSameSubject reports whether two groups have the same name or, without a name, the same origin.
func (m *MissedEvent) HasSameSubject(other MissedEvent) bool {
	return m.Name == other.Name && (m.Name != "" || m.Origin == other.Origin)
}

// Merge adds the events of a group that the node has noticed earlier.
func (m *MissedEvent) Merge(earlier MissedEvent) {
	m.Count += earlier.Count
	m.LTime = max(m.LTime, earlier.LTime)
	if earlier.IssuedAt.After(m.IssuedAt) {
		m.IssuedAt, m.Principal, m.Origin = earlier.IssuedAt, earlier.Principal, earlier.Origin
	}
}
