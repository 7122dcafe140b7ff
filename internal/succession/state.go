// Package succession is what hosts say about the root of their cluster, while one takes the place of another.
package succession

import (
	"errors"
	"fmt"
	"strings"

	"github.com/secgossip/secgossip/internal/cose"
)

// MinVersion is the minor version of the gossip protocol from which on a host can follow another root.
const MinVersion = 6

// State is how far a host is. It answers the query rpcauth.RootQuery, and the host signs it as any answer.
type State struct {
	Root     [16]byte `cbor:"1,keyasint"`           // id of the newest root's key that the host trusts
	Ready    bool     `cbor:"2,keyasint,omitempty"` // its certificates need no earlier root, and that is on its disk
	Replaced bool     `cbor:"3,keyasint,omitempty"` // it believes no earlier root any more
	Issuer   [16]byte `cbor:"4,keyasint"`           // of a keeper, the id of its issuer's key; else zeros
	Problem  string   `cbor:"5,keyasint,omitempty"` // why it cannot follow
}

// maxProblem is how long a problem can be, in bytes.
const maxProblem = 256

// Answer encodes the state.
func (s State) Answer() ([]byte, error) {
	s.Problem = strings.ToValidUTF8(s.Problem[:min(len(s.Problem), maxProblem)], "") // without half a character at the end
	return cose.Marshal(s)
}

// Read reads what Answer writes. It comes from a host that may lie about itself.
func Read(answer []byte) (State, error) {
	var s State
	if err := cose.Unmarshal(answer, &s); err != nil {
		return State{}, fmt.Errorf("state of a root: %w", err)
	}
	if len(s.Problem) > maxProblem {
		return State{}, errors.New("state of a root: outside its limits")
	}
	return s, nil
}
