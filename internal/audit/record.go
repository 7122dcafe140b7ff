// Package audit keeps what an agent decided: each change that somebody made, and each refusal. The
// records are a chain, in which each has a hash over all before it, so that none can be changed,
// moved or taken out unseen.
//
// With write access to the files, a new chain can be made. So other members are told its head
// from time to time, and keep that among their own records.
package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// Record is one decision. What came from the network is as it came: escape it.
type Record struct {
	Number uint64    `json:"n"` // from 1, without gaps
	Time   time.Time `json:"time"`
	Action string    `json:"what"`             // event, query, epoch, a call of the RPC and so on
	Actor  string    `json:"by,omitempty"`     // the client, or the member
	Token  string    `json:"token,omitempty"`  // id of the client's token: its name may be issued again
	Name   string    `json:"name,omitempty"`   // of the event, or of whom it was about
	Result string    `json:"result,omitempty"` // a refusal; empty: it was done
	Detail string    `json:"detail,omitempty"`
	Count  int       `json:"count,omitempty"` // events that it stands for; 0: one

	// Of a witness: how far the log of By was.
	Witness *Head `json:"witness,omitempty"`

	// Of the first record in each file: what signs the chain so far, and its hash.
	Checkpoint   []byte `json:"checkpoint,omitempty"`
	PreviousHash *Hash  `json:"before,omitempty"`
}

// Hash is that of a record and all before it.
type Hash [sha256.Size]byte

// String has the first 16 digits: enough to tell two apart.
func (h Hash) String() string { return hex.EncodeToString(h[:8]) }

// MarshalText implements encoding.TextMarshaler.
func (h Hash) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h[:]), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *Hash) UnmarshalText(text []byte) error {
	raw, err := hex.DecodeString(string(text))
	if err != nil || len(raw) != len(h) {
		return fmt.Errorf("hash %.80q: want %d hexadecimal digits", text, 2*len(h))
	}
	*h = Hash(raw)
	return nil
}

// hashAfter returns the hash of a record that comes after one with the hash h.
func (h Hash) hashAfter(body []byte) Hash { return sha256.Sum256(append(h[:], body...)) }

// appendRecord appends the line of the record that comes after head: its hash, a space, and the record
// as JSON.
func appendRecord(to []byte, r Record, head Head) ([]byte, Head, error) {
	r.Number = head.Number + 1
	body, err := json.Marshal(r)
	if err != nil {
		return to, head, err
	}
	head = Head{r.Number, head.Hash.hashAfter(body)}
	to = append(hex.AppendEncode(to, head.Hash[:]), ' ')
	return append(append(to, body...), '\n'), head, nil
}

var errRecord = errors.New("it is not as it was written")

// parseRecord reads a line. To check its hash takes the record before.
func parseRecord(line []byte) (r Record, body []byte, hash Hash, err error) {
	line, whole := bytes.CutSuffix(line, []byte("\n"))
	text, body, ok := bytes.Cut(line, []byte(" "))
	if !whole || !ok || hash.UnmarshalText(text) != nil || json.Unmarshal(body, &r) != nil {
		return r, body, hash, errRecord
	}
	return r, body, hash, nil
}
