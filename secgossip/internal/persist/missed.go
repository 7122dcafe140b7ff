package persist

import "time"

// MaxMissedIDs is the maximum number of ids in a MissedEvent.
const MaxMissedIDs = 32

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

	// IDs are the ids of the latest events, at most MaxMissedIDs.
	IDs [][16]byte `cbor:"8,keyasint,omitempty"`

	// Payload is the SHA-256 of the payload of the latest event. It is nil in the files of earlier versions.
	Payload []byte `cbor:"9,keyasint,omitempty"`

	// IsOvertaken is true if each payload of the name is a separate job, and another payload has arrived since.
	IsOvertaken bool `cbor:"-"`
}
