package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect/v2"
	"github.com/hashicorp/serf/coordinate"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/outcome"
	"github.com/secgossip/secgossip/internal/retry"
)

const (
	// watchEvery is how often members and health are read. Events arrive by themselves. One about
	// members has them read sooner, after watchSoon, so that one read serves many events.
	watchEvery = 5 * time.Second
	watchSoon  = time.Second
	// watchOutcomes is how often hosts are asked what became of new events. Each time all
	// of them answer.
	watchOutcomes = 5 * time.Second
	// maxWatchedEvents is how many of the latest events are kept.
	maxWatchedEvents = 200
)

// clusterView is the cluster as one agent sees it, at one moment.
type clusterView struct {
	Seen    time.Time       `json:"seen"`    // when the agent last answered; zero if it has not yet
	Problem string          `json:"problem"` // why it does not; empty when it does
	Health  healthView      `json:"health"`
	Members []watchedMember `json:"members"`
	Events  []recordView    `json:"events"` // the newest first
	Missed  string          `json:"missed"` // why there are no events, or not all; empty when nothing is missed

	Outcomes map[string][]hostOutcome `json:"outcomes"` // of the latest events, by their ids

	failedRuns   []failingRun // the newest first
	authorities  []*secgossipv1.Authority
	warningLines []string // lines of the agent's log about what it refused, and warnings; the newest first
}

func (w clusterView) memberViews() (views []memberView) {
	for _, m := range w.Members {
		views = append(views, m.memberView)
	}
	return views
}

// watchedMember is a member with what changes while one looks.
type watchedMember struct {
	memberView
	Presence string    `json:"presence"` // status and state in words, and since when a member is away
	Flapping bool      `json:"flapping"`
	Keeper   bool      `json:"keeper"`
	RTT      *float64  `json:"rtt_s"` // estimated, from the agent that is asked; null when it is not known
	Until    time.Time `json:"until"` // when its certificate ends
	Overdue  bool      `json:"overdue"`

	coordinate *coordinate.Coordinate
}

// watcher keeps a watched up to date.
type watcher struct {
	session *session
	changed chan struct{} // has a token when there is something new
	members chan struct{} // has a token when members have changed

	mu   sync.Mutex
	view clusterView
}

func newWatcher(s *session) *watcher {
	return &watcher{session: s, changed: make(chan struct{}, 1), members: make(chan struct{}, 1), view: clusterView{Events: []recordView{}}}
}

// latestView returns the newest view, which is no longer changed.
func (w *watcher) latestView() clusterView {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.view
}

func (w *watcher) updateView(f func(now *clusterView)) {
	w.mu.Lock()
	f(&w.view)
	w.mu.Unlock()
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// askStatus asks the agent once.
func (w *watcher) askStatus(ctx context.Context) error {
	health, members, err := w.session.healthAndMembers(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	w.updateView(func(now *clusterView) {
		if now.Problem = ""; err != nil {
			now.Problem = errorText(w.session.explainCallError(err))
			return
		}
		now.Seen, now.Health, now.Members = time.Now(), health, watchMembers(members.GetMembers(), health.Node)
		now.authorities = members.GetAuthorities()
	})
	return err
}

// run looks again and again, and follows events, until ctx ends.
func (w *watcher) run(ctx context.Context) {
	var beside sync.WaitGroup
	beside.Go(func() {
		w.keepStreaming(ctx, w.readEvents, func(now *clusterView, problem string) { now.Missed = problem })
	})
	beside.Go(func() { w.askOutcomes(ctx) })
	beside.Go(func() { w.pollFailedRuns(ctx) })
	defer beside.Wait()
	for ctx.Err() == nil {
		_ = w.askStatus(ctx) // the view says it
		select {
		case <-ctx.Done():
		case <-time.After(watchEvery):
		case <-w.members:
			retry.Sleep(ctx, watchSoon)
		}
	}
}

// keepStreaming keeps a stream open as well as it can, and has it noted why there is none.
func (w *watcher) keepStreaming(ctx context.Context, read func(context.Context) error, note func(now *clusterView, problem string)) {
	for ; ctx.Err() == nil; retry.Sleep(ctx, watchEvery) {
		err := read(ctx)
		if ctx.Err() != nil {
			return
		}
		// A client that is not accepted may be renewed: its keeper was revoked.
		forbidden := connect.CodeOf(err) == connect.CodePermissionDenied
		problem := errorText(err)
		if forbidden {
			problem = "this takes a client with the grant monitor"
		}
		w.updateView(func(now *clusterView) { note(now, problem) })
		if forbidden {
			return
		}
	}
}

func (w *watcher) readEvents(ctx context.Context) error {
	stream, err := w.session.StreamEvents(ctx, new(secgossipv1.StreamEventsRequest))
	return readAll(w.session, stream, err, func(batch *secgossipv1.StreamEventsResponse) {
		w.updateView(func(now *clusterView) {
			if now.Missed = ""; batch.GetDropped() > 0 {
				now.Missed = "too many events: some are not shown"
			}
			now.Events = addEvents(now.Events, batch.GetRecords())
		})
		if slices.ContainsFunc(batch.GetRecords(), func(r *secgossipv1.EventRecord) bool { return r.GetUser() == nil && r.GetQuery() == nil }) {
			select {
			case w.members <- struct{}{}:
			default:
			}
		}
	})
}

// readAll hands what comes by a stream to take, until it ends. err is that of opening it.
func readAll[T any](s *session, stream receiver[T], err error, take func(T)) error {
	if err != nil {
		return s.explainCallError(err)
	}
	for {
		batch, err := stream.Receive()
		if err != nil {
			return s.streamEnd(err)
		}
		take(batch)
	}
}

// askOutcomes asks what handlers have done for the latest events, as long as some may go on.
func (w *watcher) askOutcomes(ctx context.Context) {
	if w.session.operator == nil {
		return // it can sign no query
	}
	for ; ctx.Err() == nil; retry.Sleep(ctx, watchOutcomes) {
		var ids []outcome.ID
		before := w.latestView()
		for _, event := range before.Events {
			if id, err := parseEventID(event.EventID); err == nil && event.Type == "user" && !isEventFinished(event, before.Outcomes[event.EventID]) && len(ids) < outcome.MaxEvents {
				ids = append(ids, id)
			}
		}
		if len(ids) == 0 || checkVersions(outcome.Since, before.memberViews()) != nil {
			continue
		}
		all, _, err := w.session.outcomes(ctx, ids)
		if err != nil {
			continue // the client may not ask
		}
		w.updateView(func(now *clusterView) {
			outcomes := make(map[string][]hostOutcome)
			for _, event := range now.Events {
				if known := now.Outcomes[event.EventID]; known != nil {
					outcomes[event.EventID] = known
				}
			}
			for i, id := range ids {
				outcomes[hex.EncodeToString(id[:])] = all[i]
			}
			now.Outcomes = outcomes
		})
	}
}

// isEventFinished reports whether nothing more will come of an event: all runs have ended, or it is long
// ago.
func isEventFinished(event recordView, hosts []hostOutcome) bool {
	busy := func(h hostOutcome) bool { return h.Waiting > 0 }
	return hosts != nil && !slices.ContainsFunc(hosts, busy) || time.Since(event.Seen) > time.Hour
}

// addEvents returns the latest events with records before them, which are in the order in which
// they came.
func addEvents(events []recordView, records []*secgossipv1.EventRecord) []recordView {
	all := make([]recordView, 0, min(len(events)+len(records), maxWatchedEvents))
	for _, record := range slices.Backward(records) {
		if len(all) == maxWatchedEvents {
			return all
		}
		all = append(all, viewOf(record))
	}
	return append(all, events[:min(len(events), maxWatchedEvents-len(all))]...)
}

// statusOrder orders members: those that need somebody come first.
var statusOrder = map[string]int{"failed": -3, "suspect": -2, "leaving": -1, "alive": 0, "left": 1, "evicted": 2}

func watchMembers(members []*secgossipv1.Member, self string) []watchedMember {
	out := make([]watchedMember, len(members))
	var here *coordinate.Coordinate
	for i, m := range members {
		out[i] = watchedMember{
			memberView: viewOfMember(m), Flapping: m.GetFlapping(), Keeper: m.GetKeeper(),
			Until: m.GetCertificate().GetUntil().AsTime(), Overdue: m.GetCertificate().GetOverdue(),
			coordinate: coordinateOf(m.GetCoordinate()),
		}
		if m.GetName() == self {
			here = out[i].coordinate
		}
	}
	for i, m := range out {
		out[i].Presence = presenceText(m)
		if m.Name != self && isLive(m.Status) {
			out[i].RTT = roundTrip(here, m.coordinate)
		}
	}
	slices.SortStableFunc(out, func(a, b watchedMember) int { return cmp.Compare(statusOrder[a.Status], statusOrder[b.Status]) })
	return out
}

// presenceText says how a member is, and since when it is away.
func presenceText(m watchedMember) string {
	text := statusText(m.memberView)
	if since, err := time.Parse(time.RFC3339, m.Since); err == nil && !isLive(m.Status) {
		text += " since " + since.Format("2006-01-02 15:04 UTC")
	}
	if m.Flapping {
		text += ", flapping"
	}
	return text
}

// coordinateOf is nil for what no distance can be computed from.
func coordinateOf(c *secgossipv1.Coordinate) *coordinate.Coordinate {
	if len(c.GetVector()) != int(coordinate.DefaultConfig().Dimensionality) {
		return nil
	}
	return &coordinate.Coordinate{Vec: c.GetVector(), Height: c.GetHeight(), Error: c.GetError()}
}

func roundTrip(a, b *coordinate.Coordinate) *float64 {
	if a == nil || b == nil {
		return nil
	}
	seconds := a.DistanceTo(b).Seconds()
	return &seconds
}
