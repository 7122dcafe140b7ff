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
	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

const (
	// statusPollInterval is the polling interval for members and health. After a member or epoch event, the watcher
	// polls after only shortPollDelay. That short delay lets one poll cover many events.
	statusPollInterval = 5 * time.Second
	shortPollDelay     = time.Second
	// outcomePollInterval is the interval between queries for the outcomes of new events. Every host
	// answers each query.
	outcomePollInterval = 5 * time.Second
	// maxWatchedEvents is the number of recent events that the view stores. It is the size of an agent's history.
	maxWatchedEvents = 2000
	// outcomesPause is the pause between two queries for the outcomes of a long history.
	outcomesPause = 200 * time.Millisecond

	needsMonitorText = "this needs a client with the grant monitor"
)

// clusterView is a snapshot of the cluster as one agent sees it.
type clusterView struct {
	// time of the agent's last answer; zero before the first answer
	SeenAt              time.Time       `json:"seen"`
	Problem             string          `json:"problem"` // error of the last call to the agent; empty after a success
	Health              healthView      `json:"health"`
	Members             []watchedMember `json:"members"`
	Events              []recordView    `json:"events"` // recent events, newest first
	MissingEventsReason string          `json:"missed"` // reason why events are missing; empty if Events is complete

	Outcomes map[string][]hostOutcome `json:"outcomes"` // handler results of recent events, keyed by event ID

	failedRuns   []failingRun // newest first
	values       []watchedValue
	hasValues    bool   // the hosts were asked for their values
	valuesNote   string // reason why values is incomplete
	authorities  []*secgossipv1.Authority
	warningLines []string // warnings and refusals from the agent's log, newest first
}

func (cv clusterView) memberViews() []memberView {
	return convertAll(cv.Members, func(m watchedMember) memberView { return m.memberView })
}

// listValues returns the values that are stored or have runs. Values that some host has not completed come first.
func (cv clusterView) listValues() []activity.Value {
	finished, unfinished := []activity.Value{}, []activity.Value{}
	for _, v := range cv.values {
		if v.CountFinishedHosts() < len(v.Hosts) {
			unfinished = append(unfinished, v.Value)
		} else if v.Text != "" || len(v.Hosts) > 0 {
			finished = append(finished, v.Value)
		}
	}
	return append(unfinished, finished...)
}

// watchedMember is a member with the additional details that top and ui display.
type watchedMember struct {
	memberView
	Presence   string    `json:"presence"` // status in words, and since when the member is absent
	IsFlapping bool      `json:"flapping"`
	Keeper     bool      `json:"keeper"`
	RTT        *float64  `json:"rtt_s"` // estimated round-trip time from the agent; null if unknown
	ExpiresAt  time.Time `json:"until"` // expiry of the member's certificate
	IsOverdue  bool      `json:"overdue"`

	coordinate *coordinate.Coordinate
}

// watcher keeps a clusterView up to date by polling the agent and following its events.
type watcher struct {
	session  *session
	changeCh chan struct{} // signals that the view has changed
	members  chan struct{} // signals that the members or the epoch have changed

	mu   sync.Mutex
	view clusterView
}

func newWatcher(s *session) *watcher {
	return &watcher{
		session: s, changeCh: make(chan struct{}, 1), members: make(chan struct{}, 1),
		view: clusterView{Events: []recordView{}},
	}
}

// latestView returns the current view. Later updates do not modify the result.
func (w *watcher) latestView() clusterView {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.view
}

func (w *watcher) updateView(f func(view *clusterView)) {
	w.mu.Lock()
	f(&w.view)
	w.mu.Unlock()
	select {
	case w.changeCh <- struct{}{}:
	default:
	}
}

// askStatus fetches the health and the members once, and updates the view.
func (w *watcher) askStatus(ctx context.Context) error {
	health, members, err := w.session.healthAndMembers(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	w.updateView(func(view *clusterView) {
		if view.Problem = ""; err != nil {
			view.Problem = rpc.ErrorText(w.session.explainCallError(err))
			return
		}
		view.SeenAt, view.Health, view.Members = time.Now(), health,
			buildWatchedMembers(members.GetMembers(), health.Node)
		view.authorities = members.GetAuthorities()
	})
	return err
}

// run polls the agent and follows its events until ctx ends.
func (w *watcher) run(ctx context.Context) {
	var workers sync.WaitGroup
	workers.Go(func() {
		w.keepStreaming(ctx, w.readEvents, func(view *clusterView, problem string) {
			view.MissingEventsReason = problem
		})
	})
	workers.Go(func() { w.pollOutcomes(ctx) })
	workers.Go(func() { w.pollValues(ctx) })
	defer workers.Wait()
	for ctx.Err() == nil {
		_ = w.askStatus(ctx) // askStatus stores the error in the view
		select {
		case <-ctx.Done():
		case <-time.After(statusPollInterval):
		case <-w.members:
			retry.Sleep(ctx, shortPollDelay)
		}
	}
}

// keepStreaming calls read again whenever the stream ends, and passes the reason to note. It returns when ctx
// ends or the client lacks the grant.
func (w *watcher) keepStreaming(
	ctx context.Context, read func(context.Context) error, note func(view *clusterView, problem string),
) {
	for ; ctx.Err() == nil; retry.Sleep(ctx, statusPollInterval) {
		err := read(ctx)
		if ctx.Err() != nil {
			return
		}
		// Retry after an authentication error, because a client whose keeper was revoked may still be renewed.
		forbidden := connect.CodeOf(err) == connect.CodePermissionDenied
		problem := rpc.ErrorText(err)
		if forbidden {
			problem = needsMonitorText
		}
		w.updateView(func(view *clusterView) { note(view, problem) })
		if forbidden {
			return
		}
	}
}

func (w *watcher) readEvents(ctx context.Context) error {
	stream, err := w.session.StreamEvents(ctx, &secgossipv1.StreamEventsRequest{History: true})
	isFirst := true
	return readAll(w.session, stream, err, func(batch *secgossipv1.StreamEventsResponse) error {
		w.updateView(func(view *clusterView) {
			if isFirst && len(batch.GetRecords()) > 0 {
				view.Events = nil // after a reconnect, the history contains these events again
			}
			isFirst = false
			if view.MissingEventsReason = ""; batch.GetDropped() > 0 {
				view.MissingEventsReason = "too many events: some are not shown"
			}
			view.Events = addEvents(view.Events, batch.GetRecords())
		})
		if slices.ContainsFunc(batch.GetRecords(), func(r *secgossipv1.EventRecord) bool {
			return r.GetUser() == nil && r.GetQuery() == nil
		}) {
			select {
			case w.members <- struct{}{}:
			default:
			}
		}
		return nil
	})
}

// askOnce reads the values and the recorded events once, with the results of the newest events. It omits the parts
// that the client may not read. askStatus must have succeeded.
func (w *watcher) askOnce(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, w.session.timeout)
	defer cancel()
	w.askValues(ctx)
	if !w.session.isGranted(rpcauth.Monitor) {
		w.updateView(func(view *clusterView) { view.MissingEventsReason = needsMonitorText })
		return // the agent would refuse and audit the call
	}
	stream, err := w.session.StreamEvents(ctx, &secgossipv1.StreamEventsRequest{History: true})
	var batch *secgossipv1.StreamEventsResponse
	if err == nil {
		batch, err = stream.Receive()
	}
	w.updateView(func(view *clusterView) {
		if view.Events = addEvents(nil, batch.GetRecords()); err != nil {
			view.MissingEventsReason = rpc.ErrorText(err)
		}
	})
	if ids := w.listUnfinishedEvents(); len(ids) > 0 {
		_ = w.askOutcomes(ctx, ids[:min(len(ids), outcome.MaxEvents)]) // the events appear without results
	}
}

// pollOutcomes periodically queries the handler results of recent events whose handlers may still run.
func (w *watcher) pollOutcomes(ctx context.Context) {
	for ctx.Err() == nil {
		ids := w.listUnfinishedEvents()
		if len(ids) == 0 {
			retry.Sleep(ctx, shortPollDelay)
			continue
		}
		for some := range slices.Chunk(ids, outcome.MaxEvents) {
			if w.askOutcomes(ctx, some) != nil {
				break // for example, the client lacks the grant
			}
			retry.Sleep(ctx, outcomesPause)
		}
		retry.Sleep(ctx, outcomePollInterval)
	}
}

// listUnfinishedEvents returns the events whose results may still change, newest first. It returns nil if no query
// is possible, because the session has no client or a member is too old.
func (w *watcher) listUnfinishedEvents() (ids []outcome.ID) {
	view := w.latestView()
	if w.session.operator == nil || len(view.Members) == 0 ||
		checkVersions(outcome.MinVersion, view.memberViews()) != nil {
		return nil
	}
	for _, event := range view.Events {
		id, err := parseEventID(event.EventID)
		if err == nil && event.Type == "user" && !isEventFinished(event, view.Outcomes[event.EventID], view.Members) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (w *watcher) askOutcomes(ctx context.Context, ids []outcome.ID) error {
	all, _, err := w.session.queryOutcomes(ctx, ids)
	if err == nil {
		w.updateView(func(view *clusterView) { view.Outcomes = view.mergeOutcomes(ids, all) })
	}
	return err
}

// mergeOutcomes returns the known outcomes of the events in the view, updated with the answers for ids. A host that has
// not answered keeps its earlier outcome.
func (cv clusterView) mergeOutcomes(ids []outcome.ID, answers [][]hostOutcome) map[string][]hostOutcome {
	outcomes := make(map[string][]hostOutcome)
	for _, event := range cv.Events {
		if known := cv.Outcomes[event.EventID]; known != nil {
			outcomes[event.EventID] = known
		}
	}
	byNode := func(a, b hostOutcome) int { return cmp.Compare(a.Node, b.Node) }
	for i, id := range ids {
		key := hex.EncodeToString(id[:])
		hosts := slices.Concat(answers[i], outcomes[key])
		slices.SortStableFunc(hosts, byNode)
		outcomes[key] = slices.CompactFunc(hosts, func(a, b hostOutcome) bool { return a.Node == b.Node })
	}
	return outcomes
}

// isEventFinished reports whether all live members have reported the end of their handler runs for an event. After one
// hour, any answer is final.
func isEventFinished(event recordView, hosts []hostOutcome, members []watchedMember) bool {
	if hosts == nil || time.Since(event.SeenAt) > time.Hour {
		return hosts != nil
	}
	return !slices.ContainsFunc(members, func(m watchedMember) bool {
		i, hasAnswered := slices.BinarySearchFunc(hosts, m.Name, func(h hostOutcome, name string) int {
			return cmp.Compare(h.Node, name)
		})
		return isLive(m.Status) && (!hasAnswered || hosts[i].judge().State.IsPending())
	})
}

// addEvents prepends records, which are oldest first, to events, which are newest first. The result has at
// most maxWatchedEvents entries.
func addEvents(events []recordView, records []*secgossipv1.EventRecord) []recordView {
	all := make([]recordView, 0, min(len(events)+len(records), maxWatchedEvents))
	for _, record := range slices.Backward(records) {
		if len(all) == maxWatchedEvents {
			return all
		}
		all = append(all, viewOfEventRecord(record))
	}
	return append(all, events[:min(len(events), maxWatchedEvents-len(all))]...)
}

// statusOrder is the sort key for each member status. Members that need attention come first.
var statusOrder = map[string]int{"failed": -3, "suspect": -2, "leaving": -1, "alive": 0, "left": 1, "evicted": 2}

func buildWatchedMembers(members []*secgossipv1.Member, self string) []watchedMember {
	out := make([]watchedMember, len(members))
	var here *coordinate.Coordinate
	for i, m := range members {
		out[i] = watchedMember{
			memberView: viewOfMember(m), IsFlapping: m.GetFlapping(), Keeper: m.GetKeeper(),
			ExpiresAt: m.GetCertificate().GetUntil().AsTime(), IsOverdue: m.GetCertificate().GetOverdue(),
			coordinate: coordinateOf(m.GetCoordinate()),
		}
		if m.GetName() == self {
			here = out[i].coordinate
		}
	}
	for i, m := range out {
		out[i].Presence = presenceText(m)
		if m.Name != self && isLive(m.Status) && here != nil && m.coordinate != nil {
			out[i].RTT = new(here.DistanceTo(m.coordinate).Seconds())
		}
	}
	slices.SortStableFunc(out, func(a, b watchedMember) int {
		return cmp.Compare(statusOrder[a.Status], statusOrder[b.Status])
	})
	return out
}

// presenceText describes the status of a member, and since when the member is absent.
func presenceText(m watchedMember) string {
	text := statusText(m.memberView)
	if since, err := time.Parse(time.RFC3339, m.ChangedAt); err == nil && !isLive(m.Status) {
		text += " since " + formatDate(since)
	}
	if m.IsFlapping {
		text += ", flapping"
	}
	return text
}

// coordinateOf converts a network coordinate from the API. It returns nil if the number of dimensions is wrong.
func coordinateOf(c *secgossipv1.Coordinate) *coordinate.Coordinate {
	if len(c.GetVector()) != int(coordinate.DefaultConfig().Dimensionality) {
		return nil
	}
	return &coordinate.Coordinate{Vec: c.GetVector(), Height: c.GetHeight(), Error: c.GetError()}
}
