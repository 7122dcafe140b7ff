//lint:file-ignore ST1005 Scripts and clients know these texts from Serf.

package serf

import (
	"context"
	"errors"
	"strings"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// UserEvent is an event that a client has fired.
type UserEvent struct {
	Event    string // user
	LTime    uint64
	Name     string
	Payload  []byte
	Coalesce bool
}

// MemberEvent is a change of members.
type MemberEvent struct {
	Event   string // member-join and so on
	Members []Member
}

// QueryEvent is a query that waits for an answer.
type QueryEvent struct {
	Event   string // query
	ID      uint64 // for this client to respond
	LTime   uint64
	Name    string
	Payload []byte
}

// ErrFilter says that a stream was asked for by a filter that Serf does not have.
var ErrFilter = errors.New("Invalid event filter")

// filtersOf splits the filters of a stream, which are those of event handlers.
func filtersOf(text string) ([]string, error) {
	if text == "" {
		return []string{"*"}, nil
	}
	filters := strings.Split(text, ",")
	for _, filter := range filters {
		kind, name, named := strings.Cut(filter, ":")
		switch kind {
		case "user", "query":
			if !named || name != "" {
				continue
			}
		case "*", "member-join", "member-leave", "member-failed", "member-update", "member-reap":
			if !named {
				continue
			}
		}
		return nil, ErrFilter
	}
	return filters, nil
}

// Stream calls record with each UserEvent, MemberEvent and QueryEvent that the filters fit,
// until ctx ends. It calls began once nothing will be missed. remember returns the ID of a
// query for the client; without it nobody answers, and no query is held up.
func (a Agent) Stream(ctx context.Context, filter string, began func(), remember func(query string) uint64, record func(any)) error {
	filters, err := filtersOf(filter)
	if err != nil {
		return err
	}
	if remember != nil {
		// An agent waits for the answers of those alone who ask for queries by name.
		for _, one := range filters {
			if one == "*" {
				filters = append(filters, "query")
			}
		}
	}
	stream, err := a.client.StreamEvents(ctx, &secgossipv1.StreamEventsRequest{Filters: filters})
	if err != nil {
		return err
	}
	for first := true; ; first = false {
		batch, err := stream.Receive()
		if err != nil {
			return err
		}
		if first {
			began()
		}
		for _, one := range batch.GetRecords() {
			if r := recordOf(one, remember); r != nil {
				record(r)
			}
		}
	}
}

// recordOf returns a record as Serf's clients know it, or nil if Serf has nothing like it.
func recordOf(one *secgossipv1.EventRecord, remember func(query string) uint64) any {
	if u := one.GetUser(); u != nil {
		return &UserEvent{Event: "user", LTime: lamportSeconds(u.GetLtime()), Name: u.GetName(), Payload: u.GetPayload(), Coalesce: u.GetCoalesce()}
	}
	if q := one.GetQuery(); q != nil {
		r := &QueryEvent{Event: "query", LTime: lamportSeconds(q.GetLtime()), Name: q.GetName(), Payload: q.GetPayload()}
		if remember != nil {
			r.ID = remember(q.GetQueryId())
		}
		return r
	}
	if m := one.GetMember(); m != nil {
		if _, err := filtersOf(m.GetType()); err == nil {
			return &MemberEvent{Event: m.GetType(), Members: membersOf(m.GetMembers())}
		}
	}
	return nil
}

// lamportSeconds returns a Lamport time in seconds. Ours are milliseconds since 1970, and some
// clients read no more than 32 bits.
func lamportSeconds(ltime uint64) uint64 { return ltime / 1000 }

// ErrLevel says that Serf has no such log level.
var ErrLevel = errors.New("Unknown log level")

// Monitor calls line with the newest lines of the agent's log, and then with those that come,
// until ctx ends. It calls began before the first line.
func (a Agent) Monitor(ctx context.Context, level string, began func(), line func(string)) error {
	ours := map[string]string{"TRACE": "debug", "DEBUG": "debug", "INFO": "info", "WARN": "warn", "ERR": "error"}[strings.ToUpper(level)]
	if ours == "" {
		return errors.New(ErrLevel.Error() + ": " + strings.ToUpper(level))
	}
	stream, err := a.client.StreamLogs(ctx, &secgossipv1.StreamLogsRequest{Level: ours})
	if err != nil {
		return err
	}
	for first := true; ; first = false {
		batch, err := stream.Receive()
		if err != nil {
			return err
		}
		if first {
			began()
		}
		for _, text := range batch.GetLines() {
			line(LogLine(text))
		}
	}
}
