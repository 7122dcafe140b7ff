package console

import (
	"cmp"
	"slices"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/ui"
	"github.com/secgossip/secgossip/internal/problem"
)

// HintFormat returns a fix as text, with the user's flags in its commands.
type HintFormat func(problem.Fix) string

// BrowserViewOf converts the state of a watcher to the data of the browser page.
func BrowserViewOf(current cluster.Snapshot, canFire bool, format HintFormat) ui.View {
	h := current.Health
	view := ui.View{
		Cluster: term.SafeText(h.Cluster), Node: term.SafeText(h.Node),
		SeenAt: current.SeenAt, Failure: current.DescribeFailure(time.Now()), CanFire: canFire,
		Age:   time.Since(current.SeenAt).Seconds(),
		Hosts: lists.Convert(current.Members, pageHostOf), HostsNote: current.MembersNote,
		Changes: current.ListChanges(time.Now()), ChangesNote: current.DescribeMissingChanges(),
		Values: lists.Convert(current.Values, pageValueOf), ValuesNote: current.ValuesNote,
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
	ui.PlaceHosts(view.Hosts)
	for i, p := range slices.Concat(current.ListWarnings(), h.Advice) {
		if p.IsUnanswered && len(p.Nodes) == 0 {
			p.Nodes = h.SilentNodes
		}
		if len(p.Nodes) == 0 && (p.Code == problem.HandlerFailed.Code || p.Code == problem.ValueFailed.Code) {
			p.Nodes = []string{h.Node} // the view of the host has the output
		}
		p.NextStep = format(p.Fix)
		view.Problems = append(view.Problems, ui.Problem{
			What: term.SafeText(p.Description), Next: term.SafeLines(p.FormatStep()),
			Nodes: lists.Convert(p.Nodes, term.SafeText),
			Since: p.StartTime, IsAdvice: i >= len(h.Warnings),
		})
	}
	return view
}

func pageValueOf(v cluster.WatchedValue) ui.Value {
	value := ui.Value{
		Name: term.SafeText(v.Name), Text: term.InputText([]byte(v.Value)), Client: term.SafeText(v.SetBy),
		Time: v.SetAt, IsRevoked: v.IsRevoked,
		Hosts: lists.Convert(v.Hosts, func(h cluster.ValueHost) ui.HostState {
			return ui.HostState{
				Node: term.SafeText(h.Node), State: term.SafeText(h.Verdict),
				Detail: term.SafeText(h.Describe(v.Value)), Runs: h.RunsText(),
			}
		}),
	}
	value.State, value.Result = v.Summarize()
	sortHosts(value.Hosts)
	return value
}

func sortHosts(hosts []ui.HostState) {
	slices.SortStableFunc(hosts, func(a, b ui.HostState) int {
		return cmp.Or(cluster.CompareWords(a.State, b.State), cmp.Compare(a.Node, b.Node))
	})
}

func pageHostOf(m cluster.WatchedMember) ui.Host {
	host := ui.Host{
		Name: term.SafeText(m.Name), Status: m.Status, Detail: cluster.StatusText(m.Member),
		IsExpected: m.IsExpected(), IsFlapping: m.IsFlapping, IsKeeper: m.Keeper,
		Path: m.Path, RTT: m.RTT, Tags: make(map[string]string), Version: term.SafeText(m.Release), Epoch: m.Epoch,
		Key: m.PrincipalKey, IsOverdue: m.IsOverdue, Since: m.Since,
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
