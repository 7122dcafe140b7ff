package runner

import (
	"fmt"
	"os"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/settings"
)

// answerStatusRequest sends the requested handlers or runs to the network process, followed by a Report.
func (r *Runner) answerStatusRequest(l *link.Link, ask *link.StatusRequest) error {
	var messages []link.Message
	if ask.Runs > 0 {
		for _, run := range r.matchingRuns(ask) {
			messages = append(messages, run)
		}
	} else {
		for _, s := range r.handlers.Stats() {
			if s.Handler < link.MaxHandlers {
				messages = append(messages, handlerMessage(s, ask.RequestID))
			}
		}
	}
	totals := r.handlers.Totals()
	end := &link.Report{
		RequestID: ask.RequestID, Refused: r.refusedCount, HasRoot: r.home.HasRoot(), HasRootCopies: r.home.HasRootCopies(),
		Runs: totals.Runs, Failures: totals.Failures, Dropped: totals.Dropped,
		Restart:         settingsNeedingRestart(r.settings, *r.currentSettings.Load()),
		SettingsProblem: r.settingsProblem(),
		Values:          r.listValueProgress(),
	}
	for _, m := range append(messages, end) {
		if err := l.Send(m); err != nil {
			return err
		}
	}
	return nil
}

func handlerMessage(s handler.Stats, ask uint64) *link.Handler {
	shown := &secgossipv1.Handler{
		Number: uint32(s.Handler), Name: link.Text(s.Title(), link.MaxText),
		Program: link.Text(s.Spec.Program, link.MaxText), User: link.Text(runsAs(s.Spec.Settings.User), link.MaxName),
		Running: uint32(s.Running), Waiting: uint32(s.Waiting), Runs: s.Runs, Failures: s.Failures, Dropped: s.Dropped, BySpare: s.BySpare,
		Degraded: link.Text(s.Degraded, link.MaxText), Layers: layerMessages(s.Layers), LastRun: timestamp(s.Last),
	}
	for _, number := range s.WaitsFor {
		if number < link.MaxHandlers {
			shown.WaitsFor = append(shown.WaitsFor, uint32(number))
		}
	}
	for _, filter := range s.Spec.Filters {
		shown.Filters = append(shown.Filters, filter.String())
	}
	shown.Filters = link.Names(shown.Filters[:min(len(shown.Filters), link.MaxName)])
	m := &link.Handler{RequestID: ask, Record: link.HandlerRecord{Shown: shown}, Spec: link.Text(s.Spec.String(), link.MaxText)}
	for _, one := range s.Failing[:min(len(s.Failing), link.MaxFailing)] {
		m.Failing = append(m.Failing, link.Failure{Event: link.Text(one.Event, link.MaxName), At: one.At.UnixMicro(), Why: link.Text(one.Why, link.MaxName)})
	}
	if !s.LastDropped.IsZero() {
		m.LastDropped = s.LastDropped.UnixMicro()
	}
	return m
}

// timestamp converts t for the API, truncated to microseconds. It returns nil for the zero time.
func timestamp(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t.Truncate(time.Microsecond))
}

func layerMessages(layers []handler.Layer) (out []*secgossipv1.Layer) {
	for _, layer := range layers {
		out = append(out, &secgossipv1.Layer{
			Name: link.Text(layer.Name, link.MaxName), Enforced: layer.Enforced, Detail: link.Text(layer.Detail, link.MaxDetail),
		})
	}
	return out
}

// runsAs returns the user under which a handler runs, or "" for the agent's own user.
func runsAs(user string) string {
	if user == "" && os.Geteuid() == 0 {
		return settings.DefaultHandlerUser
	}
	return user
}

// matchingRuns returns the latest runs that match the request, newest first.
func (r *Runner) matchingRuns(ask *link.StatusRequest) (list []*link.Run) {
	results := r.handlers.History()
	if ask.Failing {
		results = failingResults(results)
	}
	for i := len(results) - 1; i >= 0 && len(list) < ask.Runs; i-- {
		res := results[i]
		if ask.EventID != "" && !strings.EqualFold(ask.EventID, res.Event.EventID) || ask.Handler >= 0 && ask.Handler != res.Handler {
			continue
		}
		list = append(list, runMessage(res, ask.RequestID))
	}
	return list
}

// failingResults returns the unresolved failures. For each handler and event name, it returns the latest run
// if that run failed or has notes. Both lists are sorted oldest first.
func failingResults(results []handler.Result) (failing []handler.Result) {
	type work struct {
		handler     int
		kind, event string
	}
	latest := make(map[work]int)
	of := func(res handler.Result) work { return work{res.Handler, string(res.Event.Kind), res.Event.Name} }
	for i, res := range results {
		latest[of(res)] = i
	}
	for i, res := range results {
		if latest[of(res)] == i && (!res.Done() || len(res.Notes) > 0) {
			failing = append(failing, res)
		}
	}
	return failing
}

func runMessage(res handler.Result, ask uint64) *link.Run {
	shown := &secgossipv1.Run{
		Handler: uint32(res.Handler), Program: link.Text(res.Program, link.MaxText),
		Kind: string(res.Event.Kind), Name: link.Text(res.Event.Name, link.MaxName),
		EventId: res.Event.EventID, Principal: res.Event.Principal,
		Started: res.Started, ExitCode: int32(res.ExitCode),
		Begin: timestamp(res.Begin), DurationUs: uint64(max(0, res.Duration.Microseconds())),
		Stdout: res.Stdout.Bytes(), StdoutOmitted: uint64(res.Stdout.Omitted),
		Stderr: res.Stderr.Bytes(), StderrOmitted: uint64(res.Stderr.Omitted),
	}
	for _, note := range res.Notes[:min(len(res.Notes), link.MaxNotes)] {
		shown.Notes = append(shown.Notes, link.Text(note, link.MaxText))
	}
	if res.Err != nil {
		shown.Error = link.Text(res.Err.Error(), link.MaxText)
	}
	return &link.Run{RequestID: ask, Record: link.RunRecord{Shown: shown}}
}

// degradedText lists the degraded handlers for the startup banner.
func (r *Runner) degradedText() string {
	text := ""
	for _, s := range r.handlers.Stats() {
		if s.Degraded != "" {
			text += fmt.Sprintf("\n%17sDEGRADED: %q: %s", "", s.Title(), strings.ReplaceAll(s.Degraded, "\n", "; "))
		}
	}
	return text
}
