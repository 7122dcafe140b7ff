package persist

import "time"

// MaxMissedIDs is the maximum number of ids in a Missed.
const MaxMissedIDs = 32

// Missed are events that were for this node and that it never delivered. Events that expired have a name. Of events
// that no member had any more, only the origin is known.
type Missed struct {
	Name      string    `cbor:"1,keyasint,omitempty"`
	Principal string    `cbor:"2,keyasint,omitempty"` // the client that signed the latest of them
	Origin    string    `cbor:"3,keyasint,omitempty"` // the node that took them in; empty if it is forgotten
	Count     uint64    `cbor:"4,keyasint"`
	Issued    time.Time `cbor:"5,keyasint"`           // when the latest of them was signed; without a name when they were given up
	Noted     time.Time `cbor:"6,keyasint"`           // when the latest of them was found to be missed
	LTime     uint64    `cbor:"7,keyasint,omitempty"` // the highest Lamport time of them

	// IDs are the ids of the latest events, at most MaxMissedIDs.
	IDs [][16]byte `cbor:"8,keyasint,omitempty"`
}
