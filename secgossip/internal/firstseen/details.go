package firstseen

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
)

// This file stores details that an operator needs after a theft: earlier values and the reasons of
// revocations. They do not affect which nodes stay. They are in a separate state file, because earlier
// releases refuse unknown keys in File.

const (
	DetailsFile = "first-seen-details"

	// maxValues is the maximum number of recorded values, four for each name that a cluster can store.
	maxValues = 1024

	// maxDetailsSize is the maximum length of DetailsFile, with the longest names and texts.
	maxDetailsSize = maxValues*1024 + MaxRevocations*256
)

// Value is the record of a value that this host has stored.
type Value struct {
	_      struct{} `cbor:",toarray"`
	Name   string
	Text   []byte // empty if the name was unset
	Client Client
	Lasted int64 // milliseconds until another value replaced this value; 0 if none has
	observation
}

// Client identifies the token with which a client has set a value.
type Client struct {
	_        struct{} `cbor:",toarray"`
	Name     pki.Name
	Token    pki.Name // name under which a keeper revokes the token alone
	IssuedAt int64    // when the token was issued; milliseconds since 1970
}

// RevokesClient reports whether r revokes the client or its token.
func (r *Revocation) RevokesClient(c Client) bool {
	return r.Kind == pki.KindClient && (r.Name == c.Name || r.Name == c.Token) && c.IssuedAt < r.IssuedBefore
}

// WasStoredAt reports whether this host had the value at the given time.
func (v *Value) WasStoredAt(then time.Time) bool {
	return v.Milli <= then.UnixMilli() && (v.Lasted == 0 || then.UnixMilli() < v.Milli+v.Lasted)
}

// AddValue records that this host now stores a value.
func (s *Store) AddValue(name string, text []byte, client Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := Value{Name: name, Text: bytes.Clone(text), Client: client, observation: s.newObservation()}
	if i := slices.IndexFunc(s.values, func(v Value) bool { return v.Name == name && v.Lasted == 0 }); i >= 0 {
		if bytes.Equal(s.values[i].Text, text) && s.values[i].Client == client && s.values[i].Mark == next.Mark {
			return
		}
		s.values[i].Lasted = max(1, next.Milli-s.values[i].Milli)
	}
	s.values, s.isChanged = append(s.values, next), true
	if len(s.values) > maxValues {
		i := pickValueToDrop(s.values, next.observation)
		s.values = slices.Delete(s.values, i, i+1)
	}
}

// pickValueToDrop returns the index of the value to drop from a full list. It prefers a value from before the
// current trust list. Otherwise it picks the replaced value with the lowest ratio of duration to age, so that
// a flood of changes cannot displace older values. If no value was replaced, it picks the newest value.
func pickValueToDrop(all []Value, current observation) int {
	least, smallest := len(all)-1, math.Inf(1)
	for i, v := range all {
		if v.Mark != current.Mark { // a trust list has invalidated the value
			return i
		}
		if part := float64(v.Lasted) / float64(max(1, current.Milli-v.Milli)); v.Lasted > 0 && part < smallest {
			least, smallest = i, part
		}
	}
	return least
}

// detailsContent is the content of DetailsFile.
type detailsContent struct {
	Values  []Value    `cbor:"1,keyasint,omitempty"`
	Reasons [][]reason `cbor:"2,keyasint,omitempty"`
}

// reason holds the reason of a Revocation, and the fields that identify that record.
type reason struct {
	_ struct{} `cbor:",toarray"`
	reasonKey
	Text string
}

type reasonKey struct {
	Kind      pki.Kind
	Name      pki.Name
	KeeperKey [32]byte
	IssuedAt  int64
}

func (r *Revocation) reasonKey() reasonKey { return reasonKey{r.Kind, r.Name, r.KeeperKey, r.IssuedAt} }

// saveDetails writes DetailsFile. It does not create an empty file.
func (s *Store) saveDetails(records Records) {
	var reasons []reason
	for _, revocation := range records.Revocations {
		reasons = append(reasons, reason{reasonKey: revocation.reasonKey(), Text: revocation.Reason})
	}
	if len(reasons)+len(records.Values) > 0 {
		body, err := cose.Marshal(detailsContent{records.Values, slices.Collect(slices.Chunk(reasons, pageSize))})
		_ = s.files.Save(DetailsFile, body, err) // the next call of Save repeats a failed write
	}
}

// addDetails adds the content of DetailsFile to records.
func (r *Records) addDetails(body []byte) error {
	var c detailsContent
	if err := cose.Unmarshal(body, &c); err != nil {
		return err
	}
	r.Values = c.Values
	reasons := make(map[reasonKey]string)
	for _, reason := range slices.Concat(c.Reasons...) {
		reasons[reason.reasonKey] = reason.Text
	}
	for i := range r.Revocations {
		r.Revocations[i].Reason = reasons[r.Revocations[i].reasonKey()]
	}
	return nil
}
