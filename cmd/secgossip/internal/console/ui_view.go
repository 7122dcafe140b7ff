package console

import (
	"slices"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/ui"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/secgossip"
)

// maxPageRuns limits the successful runs of events in one view, so that the view of a large cluster stays small.
const maxPageRuns = 10_000

// BrowserViewOf converts the state of a watcher to the data of the browser page.
func BrowserViewOf(current cluster.Snapshot, canFire bool, format HintFormat) ui.View {
	h := current.Health
	view := ui.View{
		Cluster: term.SafeText(h.Cluster), Node: term.SafeText(h.Node),
		SeenAt: current.SeenAt, Failure: current.DescribeFailure(time.Now()), CanFire: canFire,
		Hosts: lists.Convert(current.Members, pageHostOf), HostsNote: current.MembersNote,
		Changes: current.ListChanges(), ChangesNote: current.DescribeMissingChanges(),
		ValuesNote: current.DescribeMissingValues(), Commands: buildCommands(format),
		Key: ui.Key{
			Epoch: h.Keys.PrimaryEpoch, CreatedAt: current.KeyCreatedAt(),
			Keeper: term.SafeText(h.Keys.Keeper), Note: current.KeysNote,
			HostCount: len(h.Keys.Nodes), UnconfirmedNodes: h.Keys.ListUnconfirmed(),
		},
		Log: current.WarningLines, LogNote: current.WarningsNote,
		Authorities: lists.Convert(current.Authorities, func(a *secgossipv1.Authority) ui.Authority {
			return ui.Authority{
				Name: term.SafeText(a.GetName()), Class: a.GetClass(),
				ExpiresAt: cluster.TimeOf(a.GetCertificate().GetUntil()), IsOverdue: a.GetCertificate().GetOverdue(),
				IsEvicted: a.GetClass() == "issuer" && h.IsEvicted(a.GetName()),
			}
		}),
	}
	values := current.ListReleases()
	for _, v := range values {
		view.Values = append(view.Values, buildRelease(v, view.Changes, format))
	}
	if shortenRuns(view.Changes) && view.ChangesNote == "" {
		view.ChangesNote = "older events list only the hosts on which they have not succeeded"
	}
	ui.PlaceHosts(view.Hosts)
	for i, p := range slices.Concat(current.ListWarnings(), h.Advice) {
		if p.IsUnanswered && len(p.Nodes) == 0 {
			p.Nodes = h.SilentNodes
		}
		if len(p.Nodes) == 0 && (p.Code == problem.HandlerFailed.Code || p.Code == problem.ValueFailed.Code) {
			p.Nodes = []string{h.Node} // the view of the host has the output
		}
		next, rollback := formatNextStep(p, values, format)
		view.Problems = append(view.Problems, ui.Problem{
			What: term.SafeText(p.Description), Next: next, Rollback: rollback,
			Nodes: lists.Convert(p.Nodes, term.SafeText),
			Since: p.StartTime, IsAdvice: i >= len(h.Warnings),
		})
	}
	return view
}

// shortenRuns sorts the runs of each change by urgency, and drops the successful runs of events beyond maxPageRuns. It
// reports whether it has dropped a run.
func shortenRuns(changes []activity.Change) (hasDropped bool) {
	count := 0
	for i, c := range changes {
		slices.SortStableFunc(c.Runs, activity.CompareRuns)
		if c.Kind != activity.KindEvent {
			continue
		}
		count += len(c.Runs)
		if count > maxPageRuns {
			changes[i].Runs = slices.DeleteFunc(c.Runs, func(run activity.Run) bool {
				return run.State == activity.Done || run.State == activity.NoHandler
			})
			hasDropped = true
		}
	}
	return hasDropped
}

func pageHostOf(m cluster.WatchedMember) ui.Host {
	host := ui.Host{
		Name: term.SafeText(m.Name), Status: m.Status, Detail: cluster.StatusText(m.Member),
		IsExpected: m.IsExpected(), IsFlapping: m.IsFlapping, IsKeeper: m.Keeper,
		Path: m.Path, RTT: m.RTT, Tags: make(map[string]string), Version: term.SafeText(m.Release), Epoch: m.Epoch,
		Key: m.PrincipalKey, IsOverdue: m.IsOverdue,
	}
	if m.Status != string(secgossip.StatusEvicted) { // an eviction does not set the time of a member
		host.Since = cluster.PresenceOf(m).Time
	}
	if m.Addr != "" {
		host.Address = m.Address()
	}
	if m.ExpiresAt.Unix() > 0 {
		host.ExpiresAt = m.ExpiresAt
	}
	for name, value := range m.Tags {
		host.Tags[term.SafeText(name)] = term.SafeText(value)
	}
	if m.Coordinate != nil {
		host.Place = &ui.Place{Vector: m.Coordinate.Vec, Height: m.Coordinate.Height}
	}
	return host
}
