package audit

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/secgossip/secgossip/rpcauth"
)

// Request describes an event or a query that this host has accepted.
type Request struct {
	Action, Name string
	ID           [16]byte // of the first event in a batch
	Count        int      // size of a batch
	Client       string
	Token        [16]byte
	Origin       string // the node that the client has called
	StoppedEvent string // id of the only event that a stop or a dismissal selects; usually empty

	// Only the origin sets these fields.
	Source  string   // address of the client
	Targets []string // names and tag filters; empty for all hosts
}

// IsAuditedQuery reports whether a query can change a host. Most built-in queries only read.
func IsAuditedQuery(name string) bool {
	return !strings.HasPrefix(name, "_") || name == rpcauth.StopQuery || name == rpcauth.DismissQuery
}

// DescribeQuery returns the request for a query. A stop and a dismissal have their own actions, and the job's name.
func DescribeQuery(name string, payload []byte, id [16]byte) Request {
	job, event, _ := strings.Cut(string(payload), " ")
	switch name {
	case rpcauth.StopQuery:
		return Request{Action: "stop-job", Name: job, ID: id, StoppedEvent: event}
	case rpcauth.DismissQuery:
		return Request{Action: "dismiss-job", Name: job, ID: id, StoppedEvent: event}
	}
	return Request{Action: "query", Name: name, ID: id}
}

// Record returns the record of the request.
func (r Request) Record() Record {
	record := Record{
		Action: r.Action, Actor: r.Client, Token: hex.EncodeToString(r.Token[:]), Name: r.Name,
		Detail: hex.EncodeToString(r.ID[:]),
	}
	if r.Count > 1 {
		record.Count = r.Count
		record.Detail += fmt.Sprintf(" and %d more", r.Count-1)
	}
	if r.StoppedEvent != "" {
		record.Detail += " for the event " + r.StoppedEvent
	}
	record.Detail += " through " + r.Origin
	if r.Source != "" {
		record.Detail += fmt.Sprintf(" from %s for %s", r.Source, cmp.Or(strings.Join(r.Targets, ", "), "all hosts"))
	}
	return record
}

// RequestKey identifies a request by the token of its client and its id, both in hexadecimal digits.
type RequestKey [64]byte

// RequestKey returns the key of the request that a result of Request.Record describes.
func (r Record) RequestKey() (key RequestKey) {
	copy(key[:], r.Token+r.Detail) // the detail begins with the id
	return key
}
