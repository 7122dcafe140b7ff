package main

import (
	"slices"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/ui"
	"github.com/secgossip/secgossip/internal/problem"
)

// maxPageRuns limits the runs of successful events in one view, so that the view of a large cluster stays small.
const maxPageRuns = 10_000

// pageOf converts the state of a watcher to the data of the browser page.
func pageOf(current clusterView, canFire bool) ui.View {
	h := current.Health
	view := ui.View{
		Cluster: safeText(h.Cluster), Node: safeText(h.Node),
		SeenAt: current.SeenAt, Failure: current.Problem, CanFire: canFire,
		Hosts:  convertAll(current.Members, pageHostOf),
		Values: current.listValues(), HasValues: current.hasValues, ValuesNote: current.valuesNote,
		Epoch: h.Epoch, EpochSince: current.SeenAt.Add(-time.Duration(h.AgeSeconds) * time.Second),
		Keeper: safeText(h.Keeper), Log: current.warningLines,
		Authorities: convertAll(current.authorities, func(a *secgossipv1.Authority) ui.Authority {
			return ui.Authority{
				Name: safeText(a.GetName()), Class: a.GetClass(),
				ExpiresAt: timeOf(a.GetCertificate().GetUntil()), IsOverdue: a.GetCertificate().GetOverdue(),
			}
		}),
	}
	if current.MissingEventsReason != "" {
		view.ChangesNote = "some events are missing: " + current.MissingEventsReason
	}
	ui.PlaceHosts(view.Hosts)
	for i, p := range slices.Concat(h.Warnings, h.Advice) {
		if p.IsUnanswered && len(p.Nodes) == 0 {
			p.Nodes = h.SilentNodes
		}
		view.Problems = append(view.Problems, ui.Problem{
			What: safeText(p.Description), Next: safeLines(p.NextStep), Nodes: convertAll(p.Nodes, safeText),
			Since: p.StartTime, IsAdvice: i >= len(h.Warnings),
			IsFailedRun: p.Code == problem.HandlerFailed.Code || p.Code == problem.ValueFailed.Code,
		})
	}
	runs := 0
	for _, c := range current.listChanges() {
		if c.Kind == activity.KindEvent && c.State == activity.Done {
			if runs += len(c.Runs); runs > maxPageRuns {
				view.ChangesNote = "older events that have succeeded everywhere are not shown"
				continue
			}
		}
		view.Changes = append(view.Changes, c)
	}
	return view
}

func pageHostOf(m watchedMember) ui.Host {
	host := ui.Host{
		Name: safeText(m.Name), Status: m.Status, Detail: statusText(m.memberView), Since: presenceOf(m).Time,
		IsExpected: m.isExpected(), IsFlapping: m.IsFlapping, IsKeeper: m.Keeper,
		Path: m.Path, RTT: m.RTT, Tags: make(map[string]string), Version: safeText(m.Release), Epoch: m.Epoch,
		Key: m.PrincipalKey, IsOverdue: m.IsOverdue,
	}
	if m.Addr != "" {
		host.Address = m.address()
	}
	if m.ExpiresAt.Unix() > 0 {
		host.ExpiresAt = m.ExpiresAt
	}
	for name, value := range m.Tags {
		host.Tags[safeText(name)] = safeText(value)
	}
	if m.coordinate != nil {
		host.Place = &ui.Place{Vector: m.coordinate.Vec, Height: m.coordinate.Height}
	}
	return host
}
