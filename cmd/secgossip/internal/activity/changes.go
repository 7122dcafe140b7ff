// Package activity turns the reports of hosts into the rows that `secgossip top` and `secgossip ui` show.
//
// A Change is one row of the recent past, such as a rollout or the absence of a host. A Value is the present state of
// one name on all hosts. The package does no I/O. Callers escape all texts before they pass them in.
package activity

import (
	"cmp"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/runs/verdict"
)

// Kind is the subject of a Change.
type Kind string

// The kinds of a Change.
const (
	KindValue Kind = "value" // a value, or an event whose name has a stored value
	KindEvent Kind = "event"
	KindHost  Kind = "host"  // Name is the host
	KindOther Kind = "other" // a query, a new gossip key or the eviction of a client
)

// State is the state of a Run, a Change or a HostValue. It is the word of a verdict, or follows from several verdicts.
type State string

// The states of a Run and a Change that commands print too.
const (
	Done        State = verdict.WordDone
	Running     State = verdict.WordRunning
	Failed      State = verdict.WordFailed
	NoHandler   State = verdict.WordNoHandler
	NotRun      State = verdict.WordNotRun
	NotReceived State = verdict.WordNotReceived
	Restarted   State = verdict.WordRestarted
	Waiting     State = verdict.WordWaiting
	Off         State = verdict.WordOff
	NoAnswer    State = verdict.WordNoAnswer
	Unknown     State = verdict.WordUnknown
)

// The states that follow from later changes.
const (
	Repaired State = "repaired" // failed, and a later run for the value has succeeded or the host has returned
	Gone     State = "gone"     // failed or stopped, and the host is no longer a member
	Stopped  State = "stopped"  // the agent was stopped on purpose
	Evicted  State = "evicted"  // the host or the client was evicted or banned
)

// Run is the result of one host for one value or event.
type Run struct {
	Node   string    `json:"node"`
	ID     string    `json:"id"` // ID of the value or the event
	State  State     `json:"state"`
	Reason string    `json:"reason,omitempty"`
	Count  int       `json:"count,omitempty"` // number of consecutive failures
	Begin  time.Time `json:"begin"`
	End    time.Time `json:"end,omitzero"` // zero if the run is active, or its end is not known

	// HasNoJob reports whether the host is not known to have started a job. Begin is then the time of the change.
	HasNoJob bool `json:"no_job,omitempty"`

	IsLatest   bool      `json:"latest,omitempty"` // the host has no later run for this name
	RepairedAt time.Time `json:"repaired_at,omitzero"`
	RepairedBy string    `json:"repaired_by,omitempty"` // text of the run that has succeeded
}

// Change is one thing that has happened in the cluster.
type Change struct {
	ID     string    `json:"id"`
	Kind   Kind      `json:"kind"`
	Name   string    `json:"name"`
	Text   string    `json:"text"` // the value or the payload; otherwise a phrase such as "joined"
	Client string    `json:"client,omitempty"`
	Time   time.Time `json:"time"`
	State  State     `json:"state,omitempty"`
	Runs   []Run     `json:"runs,omitempty"` // oldest first

	// Result describes Runs in sentences. Without runs, Note has the reason why no result is known.
	Result string `json:"result,omitempty"`
	Note   string `json:"note,omitempty"`

	// IsPartial reports whether Runs may lack some hosts that have run the change.
	IsPartial bool `json:"partial,omitempty"`

	// LTime is the Lamport time of an event, if it is known. All steps of a rollout have the same time.
	LTime uint64 `json:"-"`

	// End is the time at which an absent host returned, or at which the last failure was repaired.
	End time.Time `json:"end,omitzero"`

	// Ending describes the event at End, as in "back" or "repaired".
	Ending string `json:"ending,omitempty"`
}

// Title returns the name with the text, as in "deploy v1.2.3" or "web-2 joined".
func (c Change) Title() string {
	if c.Text == "" {
		return c.Name
	}
	return c.Name + " " + c.Text
}

// maxStepPause is the longest pause between two steps of one rollout.
const maxStepPause = 10 * time.Minute

// Merge combines reports about values and events into changes, newest first. Reports with the same ID become
// one change, and so do the steps of a rollout. For each ID and host, only the runs of the first report
// count. Merge also marks repaired failures. isMember reports whether a host still belongs to the cluster.
func Merge(reports []Change, isMember func(node string) bool) []Change {
	changes := Join(reports)
	markRepairs(changes, isMember)
	for i := range changes {
		changes[i].Summarize()
	}
	slices.Reverse(changes)
	return changes
}

// Join returns one change for each value, event or rollout in the reports, oldest first.
func Join(reports []Change) []Change { return joinSteps(joinByID(reports)) }

// SortChanges sorts changes, newest first.
func SortChanges(changes []Change) {
	slices.SortStableFunc(changes, func(a, b Change) int { return b.Time.Compare(a.Time) })
}

// joinByID returns one change for each id, oldest first.
func joinByID(reports []Change) (changes []Change) {
	type hostKey struct{ id, node string }
	indexOf, reportOf := make(map[string]int), make(map[hostKey]int)
	for number, report := range reports {
		i, isKnown := indexOf[report.ID]
		if !isKnown {
			i, indexOf[report.ID] = len(changes), len(changes)
			changes = append(changes, report)
			changes[i].Runs = nil
		}
		changes[i].LTime = max(changes[i].LTime, report.LTime)
		if report.Time.Before(changes[i].Time) {
			changes[i].Time = report.Time
		}
		for _, run := range report.Runs {
			key := hostKey{report.ID, run.Node}
			if first, hasRuns := reportOf[key]; !hasRuns || first == number {
				reportOf[key], changes[i].Runs = number, append(changes[i].Runs, run)
			}
		}
	}
	slices.SortFunc(changes, func(a, b Change) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.LTime, b.LTime), cmp.Compare(a.ID, b.ID))
	})
	return changes
}

// joinSteps joins the steps of each rollout. A rollout has one event for each step, and then stores the value. Steps
// have the same Lamport time. The value lacks it, so its text and its hosts decide.
func joinSteps(steps []Change) (changes []Change) {
	type rollout struct {
		index    int
		nodes    map[string]bool
		activeAt time.Time
	}
	type key struct {
		name  string
		ltime uint64 // zero for the latest change of the name
	}
	latest := make(map[key]*rollout)
	for _, step := range steps {
		r, isNextStep := cmp.Or(latest[key{step.Name, step.LTime}], latest[key{name: step.Name}]), false
		if r != nil {
			first := changes[r.index]
			hasOnlyNewHosts := !slices.ContainsFunc(step.Runs, func(run Run) bool {
				return r.nodes[run.Node] && !run.HasNoJob
			})
			isSoon := step.Time.Sub(r.activeAt) < maxStepPause
			hasTimes := step.LTime != 0 && first.LTime != 0
			isNextStep = step.Text == first.Text && step.Client == first.Client && hasOnlyNewHosts &&
				(hasTimes && step.LTime == first.LTime || !hasTimes && step.Kind == KindValue && isSoon)
		}
		if isNextStep {
			changes[r.index].Runs = appendStep(changes[r.index].Runs, step.Runs)
		} else {
			r = &rollout{index: len(changes), nodes: make(map[string]bool), activeAt: step.Time}
			changes = append(changes, step)
		}
		latest[key{step.Name, step.LTime}], latest[key{name: step.Name}] = r, r
		for _, run := range step.Runs {
			r.nodes[run.Node] = r.nodes[run.Node] || !run.HasNoJob
			r.activeAt = laterOf(r.activeAt, laterOf(run.Begin, run.End))
		}
	}
	return changes
}

// appendStep appends the runs of a rollout's next step. A run without a job counts only if its host has no other run.
func appendStep(runs, step []Run) []Run {
	for _, run := range step {
		i := slices.IndexFunc(runs, func(earlier Run) bool { return earlier.Node == run.Node })
		switch {
		case i >= 0 && runs[i].HasNoJob:
			runs[i] = run
		case i < 0 || !run.HasNoJob:
			runs = append(runs, run)
		}
	}
	return runs
}

func laterOf(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// markRepairs marks each failure that a later run for the same name on the same host has repaired. Only the
// failure of a value is repaired, because a later event does not do the work of an earlier event.
func markRepairs(changes []Change, isMember func(node string) bool) {
	type key struct{ name, node string }
	type entry struct {
		*Run
		kind Kind
		text string
	}
	histories := make(map[key][]entry)
	for _, c := range changes {
		slices.SortStableFunc(c.Runs, func(a, b Run) int {
			return cmp.Or(a.Begin.Compare(b.Begin), cmp.Compare(a.Node, b.Node))
		})
		for i, run := range c.Runs {
			k := key{c.Name, run.Node}
			histories[k] = append(histories[k], entry{&c.Runs[i], c.Kind, c.Text})
		}
	}
	for k, history := range histories {
		slices.SortStableFunc(history, func(a, b entry) int { return a.Begin.Compare(b.Begin) })
		for _, e := range slices.Backward(history) {
			if !e.HasNoJob {
				e.IsLatest = true
				break
			}
		}
		var success entry
		for _, e := range slices.Backward(history) {
			switch {
			case e.State == Done:
				success = e
			case e.State == Failed && e.kind == KindValue && success.Run != nil:
				e.State, e.RepairedAt, e.RepairedBy = Repaired, laterOf(success.Begin, success.End), success.text
			case !isMember(k.node) && e.State != NoHandler && e.State != NotReceived:
				e.State = Gone
			}
		}
	}
}
