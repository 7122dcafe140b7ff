package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/rpcauth"
)

// recordView is one line in the JSON output of `stream`.
type recordView struct {
	SeenAt    time.Time    `json:"seen"`
	Type      string       `json:"type"`
	EventID   string       `json:"event_id,omitempty"`
	LTime     uint64       `json:"ltime,omitempty"`
	Name      string       `json:"name,omitempty"`
	Payload   []byte       `json:"payload,omitempty"` // base64 in JSON
	Principal string       `json:"principal,omitempty"`
	Origin    string       `json:"origin,omitempty"` // node that accepted the event from its client
	Members   []memberView `json:"members,omitempty"`
	Epoch     uint64       `json:"epoch,omitempty"`
	Action    string       `json:"action,omitempty"` // install, use or remove
	Reason    string       `json:"reason,omitempty"`
	Keeper    string       `json:"keeper,omitempty"`
}

func newStreamCmd(e *env) *cobra.Command {
	return &cobra.Command{
		Use:     "stream [FILTER...]",
		Short:   "Show events as they happen",
		Example: "  secgossip stream user:deploy member-failed,member-leave",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			var filters []string
			for _, arg := range args {
				filters = append(filters, strings.Split(arg, ",")...)
			}
			for _, filter := range filters {
				if filter == "user:" || filter == "query:" {
					return fmt.Errorf("%w: %q has no name after the colon; write %s for all names",
						errUsage, filter, strings.TrimSuffix(filter, ":"))
				}
			}
			open := func(ctx context.Context, s *session) (receiver[*secgossipv1.StreamEventsResponse], error) {
				return s.StreamEvents(ctx, &secgossipv1.StreamEventsRequest{Filters: filters})
			}
			return followStream(cmd.Context(), e, open, e.printEventRecords)
		},
	}
}

// receiver is a stream of responses from the agent.
type receiver[T any] interface{ Receive() (T, error) }

// followStream opens a stream and calls show for each response. It returns nil when a signal arrives or
// stdout is closed.
func followStream[T any](
	ctx context.Context, e *env, open func(context.Context, *session) (receiver[T], error), show func(T) error,
) error {
	return useSession(e.connect, func(s *session) error {
		ctx, stop := e.untilInterrupted(ctx)
		defer stop()
		reopen := func() (receiver[T], error) { return open(ctx, s) }
		stream, err := reopen()
		err = readAll(s, &renewingStream[T]{receiver: stream, reopen: reopen, warn: e.warn}, err, func(batch T) error {
			if ctx.Err() != nil {
				return ctx.Err() // stdout may be closed
			}
			return show(batch)
		})
		if ctx.Err() != nil {
			return nil
		}
		return err
	})
}

// renewingStream is a stream that outlasts its token. The agent ends a stream when the token that opened it expires,
// but the client has usually renewed that token by then.
type renewingStream[T any] struct {
	receiver[T]
	reopen      func() (receiver[T], error)
	warn        func(text string, args ...any)
	hasReceived bool
}

// Receive returns the next response. If the agent refuses the client after a response, Receive opens the stream again.
// If that fails too, it returns the first refusal.
func (r *renewingStream[T]) Receive() (T, error) {
	batch, refusal := r.receiver.Receive()
	if !r.hasReceived || connect.CodeOf(refusal) != connect.CodeUnauthenticated {
		r.hasReceived = true
		return batch, refusal
	}
	next, err := r.reopen()
	if err == nil {
		batch, err = next.Receive()
	}
	if err != nil {
		return batch, refusal
	}
	r.receiver = next
	r.warn("reconnected with the renewed token; records from this moment may be missing or repeated")
	return batch, nil
}

// readAll passes each response of a stream to take, until the stream ends or take fails. err is the error from
// opening the stream.
func readAll[T any](s *session, stream receiver[T], err error, take func(T) error) error {
	if err != nil {
		return s.explainCallError(err)
	}
	for {
		batch, err := stream.Receive()
		if err != nil {
			return s.explainStreamEnd(err)
		}
		if err := take(batch); err != nil {
			return err
		}
	}
}

// explainStreamEnd returns the error for a stream that has ended. An end without an error means that the
// agent has stopped.
func (s *session) explainStreamEnd(err error) error {
	if errors.Is(err, io.EOF) {
		return s.stoppedError()
	}
	return s.explainCallError(err)
}

func (e *env) printEventRecords(batch *secgossipv1.StreamEventsResponse) error {
	if n := batch.GetDropped(); n > 0 {
		fmt.Fprintf(e.stderr, "secgossip: %d records were lost because they were not read in time\n", n)
	}
	for _, record := range batch.GetRecords() {
		view := viewOfEventRecord(record)
		if err := e.printRecord(view, func() string { return formatRecord(view) }); err != nil {
			return err
		}
	}
	return nil
}

func viewOfEventRecord(record *secgossipv1.EventRecord) recordView {
	view := recordView{SeenAt: record.GetSeen().AsTime()}
	if u := record.GetUser(); u != nil {
		view.Type, view.EventID, view.LTime = "user", u.GetEventId(), u.GetLtime()
		view.Name, view.Payload, view.Principal = u.GetName(), u.GetPayload(), u.GetPrincipal()
		view.Origin = u.GetOrigin()
	}
	if q := record.GetQuery(); q != nil {
		view.Type, view.EventID, view.LTime = "query", q.GetQueryId(), q.GetLtime()
		view.Name, view.Payload, view.Principal = q.GetName(), q.GetPayload(), q.GetPrincipal()
	}
	if e := record.GetEpoch(); e != nil {
		view.Type, view.Epoch, view.Action, view.Reason, view.Keeper = "epoch",
			e.GetNumber(), e.GetAction(), e.GetReason(), e.GetKeeper()
	}
	if m := record.GetMember(); m != nil {
		view.Type = m.GetType()
		view.Members = viewsOf(m.GetMembers())
	}
	return view
}

// formatRecord formats a stream record as one line of text.
func formatRecord(v recordView) string {
	return v.SeenAt.UTC().Format(time.RFC3339) + " " + recordText(v)
}

func recordText(v recordView) string {
	switch v.Type {
	case "user":
		return fmt.Sprintf("user %s by %s: %s", safeText(v.Name), safeText(v.Principal), payloadText(v.Payload))
	case "query":
		return fmt.Sprintf("query %s %s by %s: %s",
			safeText(v.EventID), safeText(v.Name), safeText(v.Principal), payloadText(v.Payload))
	case "epoch":
		return fmt.Sprintf("epoch %s %d by %s: %s", safeText(v.Action), v.Epoch, safeText(v.Keeper), safeText(v.Reason))
	}
	text := safeText(v.Type)
	for _, m := range v.Members {
		text += " " + safeText(m.Name)
	}
	return text
}

// payloadText formats a payload for one line: as text if it is printable, else its first 32 bytes as hexadecimal. A
// large payload appears as its size and hash.
func payloadText(payload []byte) string {
	if len(payload) > rpcauth.MaxEventPayload {
		return fmt.Sprintf("%d bytes, SHA-256 %x", len(payload), sha256.Sum256(payload))
	}
	if text := safeText(string(payload)); text == string(payload) {
		return text
	}
	if len(payload) > 32 {
		return hex.EncodeToString(payload[:32]) + "…"
	}
	return hex.EncodeToString(payload)
}
