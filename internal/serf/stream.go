//lint:file-ignore ST1005 Scripts and clients know these texts from Serf.

package serf

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// UserEvent is an event that a client has fired.
type UserEvent struct {
	Event    string // always "user"
	LTime    uint64
	Name     string
	Payload  []byte
	Coalesce bool
}

// MemberEvent reports a change of one or more members.
type MemberEvent struct {
	Event   string // event type, such as "member-join"
	Members []Member
}

// QueryEvent is a query that waits for an answer.
type QueryEvent struct {
	Event   string // always "query"
	ID      uint64 // number that the client passes to the respond command
	LTime   uint64
	Name    string
	Payload []byte
}

// ErrFilter is returned if a stream filter is not valid in Serf.
var ErrFilter = errors.New("Invalid event filter")

// parseStreamFilters splits and validates a comma-separated list of stream filters. The syntax is the same as for
// event handlers.
func parseStreamFilters(text string) ([]string, error) {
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

// Stream calls record for each matching UserEvent, MemberEvent and QueryEvent until ctx ends. It calls began
// as soon as the subscription is active. remember assigns the ID with which the client can respond to a
// query. If remember is nil, the client cannot respond, and the filter "*" does not make queries wait for it.
func (a Agent) Stream(
	ctx context.Context, filter string, began func(), remember func(query string) uint64, record func(any),
) error {
	filters, err := parseStreamFilters(filter)
	if err != nil {
		return err
	}
	// The agent waits for a response only if the stream has an explicit query filter.
	if remember != nil && slices.Contains(filters, "*") {
		filters = append(filters, "query")
	}
	stream, err := a.client.StreamEvents(ctx, &secgossipv1.StreamEventsRequest{Filters: filters})
	if err != nil {
		return err
	}
	return receiveBatches(stream.Receive, began, func(batch *secgossipv1.StreamEventsResponse) {
		for _, event := range batch.GetRecords() {
			if r := toSerfRecord(event, remember); r != nil {
				record(r)
			}
		}
	})
}

// toSerfRecord converts a record to Serf's type. It returns nil if Serf has no equivalent.
func toSerfRecord(record *secgossipv1.EventRecord, remember func(query string) uint64) any {
	if u := record.GetUser(); u != nil {
		return &UserEvent{
			Event: "user", LTime: lamportSeconds(u.GetLtime()), Name: u.GetName(),
			Payload: u.GetPayload(), Coalesce: u.GetCoalesce(),
		}
	}
	if q := record.GetQuery(); q != nil {
		r := &QueryEvent{
			Event: "query", LTime: lamportSeconds(q.GetLtime()), Name: q.GetName(), Payload: q.GetPayload(),
		}
		if remember != nil {
			r.ID = remember(q.GetQueryId())
		}
		return r
	}
	if m := record.GetMember(); m != nil {
		if _, err := parseStreamFilters(m.GetType()); err == nil {
			return &MemberEvent{Event: m.GetType(), Members: toSerfMembers(m.GetMembers())}
		}
	}
	return nil
}

// lamportSeconds scales a Lamport time from milliseconds since 1970 to seconds, because some Serf clients
// read only 32 bits.
func lamportSeconds(ltime uint64) uint64 { return ltime / 1000 }

// ErrLevel is returned if the requested log level does not exist in Serf. Serf's clients expect this text.
var ErrLevel = errors.New("Unknown log level")

// Monitor calls line for the recent lines of the agent's log, and then for each new line until ctx ends. It
// calls began before the first line.
func (a Agent) Monitor(ctx context.Context, level string, began func(), line func(string)) error {
	ours := map[string]string{
		"TRACE": "debug", "DEBUG": "debug", "INFO": "info", "WARN": "warn", "ERR": "error",
	}[strings.ToUpper(level)]
	if ours == "" {
		return fmt.Errorf("%w: %s", ErrLevel, strings.ToUpper(level))
	}
	stream, err := a.client.StreamLogs(ctx, &secgossipv1.StreamLogsRequest{Level: ours, SerfFormat: true})
	if err != nil {
		return err
	}
	return receiveBatches(stream.Receive, began, func(batch *secgossipv1.StreamLogsResponse) {
		for _, text := range batch.GetLines() {
			line(text)
		}
	})
}

// receiveBatches calls handle for each batch of a stream until receive fails. It calls began when the first batch
// arrives, because that batch confirms that the stream is open.
func receiveBatches[Batch any](receive func() (Batch, error), began func(), handle func(Batch)) error {
	for first := true; ; first = false {
		batch, err := receive()
		if err != nil {
			return err
		}
		if first {
			began()
		}
		handle(batch)
	}
}
