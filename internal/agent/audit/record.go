// Package audit stores a tamper-evident log of the changes and refusals of an agent.
//
// Each [Record] has a hash over all earlier records, so [Read] detects a record that was changed, moved or
// removed. A [Log] appends records and signs a checkpoint at the start of each file.
//
// An attacker with write access to the files can still truncate the chain or write a new chain. So the agent
// regularly sends its [Head] to other members. These witnesses store the head in their own logs, and
// [CompareWithWitnesses] compares their heads with the chain.
package audit

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// Record is one entry of the audit log. Text from the network is stored unchanged, so escape it for display.
type Record struct {
	Number uint64    `json:"n"` // consecutive, starting at 1
	Time   time.Time `json:"time"`
	Action string    `json:"what"`             // such as event, query, epoch or an RPC call
	Actor  string    `json:"by,omitempty"`     // name of the client or member that acted
	Token  string    `json:"token,omitempty"`  // id of the client's token, because a name can be reused
	Name   string    `json:"name,omitempty"`   // name of the event, or of the affected member or client
	Result string    `json:"result,omitempty"` // kind of refusal; empty on success
	Detail string    `json:"detail,omitempty"`
	Count  int       `json:"count,omitempty"` // number of events in this record; 0 means one

	// Witness is the head of the log of Actor. It is set only in a witness record.
	Witness *Head `json:"witness,omitempty"`

	// Checkpoint and PreviousHash are set in the first record of each file. They hold the signed head and the
	// hash of the chain before the file.
	Checkpoint   []byte `json:"checkpoint,omitempty"`
	PreviousHash *Hash  `json:"before,omitempty"`
}

// DescribeEpochReason returns the reason for a new gossip key in words that do not look like the name of a client.
func DescribeEpochReason(reason string) string {
	return cmp.Or(map[string]string{
		"init":       "for the new cluster",
		"age":        "on schedule",
		"volume":     "after many packets",
		"revocation": "after a revocation",
		"operator":   "at a client's request",
		"by hand":    "in single steps, at a client's request",
		"resumed":    "to finish a rotation",
		"outbid":     "to bring all hosts to one key",
		"new root":   "for a new root key",
	}[reason], reason)
}

// Hash is the SHA-256 over a record and the hash of the previous record.
type Hash [sha256.Size]byte

// String returns the first 16 hexadecimal digits, which are enough for a visual comparison.
func (h Hash) String() string { return hex.EncodeToString(h[:8]) }

// MarshalText implements encoding.TextMarshaler.
func (h Hash) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h[:]), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *Hash) UnmarshalText(text []byte) error {
	raw, err := hex.AppendDecode(make([]byte, 0, len(h)), text)
	if err != nil || len(raw) != len(h) {
		return fmt.Errorf("hash %.80q: want %d hexadecimal digits", text, 2*len(h))
	}
	*h = Hash(raw)
	return nil
}

// hashAfter returns the hash of a record whose predecessor has the hash h.
func (h Hash) hashAfter(body []byte) Hash {
	var buffer [1024]byte // avoids an allocation for most records
	return sha256.Sum256(append(append(buffer[:0], h[:]...), body...))
}

// appendRecord appends the line for the record that follows head, and returns the new head. A line is the
// hash, a space and the record as JSON.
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

var errRecordAltered = errors.New("it was altered")

// parseRecord parses a line. It does not verify the hash, which depends on the previous record.
func parseRecord(line []byte) (r Record, body []byte, hash Hash, err error) {
	body, hash, err = splitRecord(line)
	if err == nil && json.Unmarshal(body, &r) != nil {
		err = errRecordAltered
	}
	return r, body, hash, err
}

// splitRecord splits a line into the record and its hash, without parsing the record.
func splitRecord(line []byte) (body []byte, hash Hash, err error) {
	line, whole := bytes.CutSuffix(line, []byte("\n"))
	text, body, ok := bytes.Cut(line, []byte(" "))
	if !whole || !ok || hash.UnmarshalText(text) != nil {
		err = errRecordAltered
	}
	return body, hash, err
}
