package newroot

import (
	"fmt"
	"io"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/rootkey"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/pki"
)

// View is the JSON output of `pki rotate`.
type View struct {
	Phase        string           `json:"phase"` // none, replacing or replaced
	Root         string           `json:"root"`  // ID of the newest root key
	ExpiresAt    time.Time        `json:"until"`
	Members      []rootkey.Member `json:"members"`
	MissingNodes []string         `json:"missing"`
	IsUnchanged  bool             `json:"unchanged,omitempty"` // the command has neither begun nor finished a rotation

	summary string
}

// NewView returns the output for the root keys in trust, and for the progress of the members.
func NewView(trust *pki.Trust, members []rootkey.Member, missing []string) *View {
	id, until := trust.NewestRoot()
	view := &View{
		Phase: "none", Root: fmt.Sprintf("%x", id[:]), ExpiresAt: until,
		Members: members, MissingNodes: append([]string{}, missing...), summary: "The root key has never been replaced",
	}
	switch {
	case trust.IsRootChanging():
		view.Phase, view.summary = "replacing", "The root key is being replaced, and both keys are trusted"
	case trust.IsRootReplaced():
		view.Phase, view.summary = "replaced", "The root key was replaced"
	}
	return view
}

// The summaries for MarkUnchanged.
const (
	DryRunSummary   = "This dry run changed nothing"
	NoNewKeySummary = "No new root key was created"
)

// MarkUnchanged replaces the summary of a command that has neither begun nor finished a rotation.
func (view *View) MarkUnchanged(summary string) *View {
	view.IsUnchanged, view.summary = true, summary
	return view
}

// Show prints the summary, the newest root key and the table of members.
func (view *View) Show(w io.Writer) {
	fmt.Fprintf(w, "%s. The newest root key, %s, is valid until %s.\n", view.summary, view.Root[:16],
		scalar.FormatDate(view.ExpiresAt))
	rows := term.TableOf([]string{"NODE", "STATUS", "STATE", "PROBLEM"}, view.Members, func(m rootkey.Member) []string {
		return []string{term.SafeText(m.Node), term.SafeText(m.Status), m.State, term.SafeText(m.Problem)}
	})
	term.WriteHostTable(w, rows, func(i int) bool { return view.Members[i].IsDone() })
}

// NewProgress returns a function that prints the progress of a member.
func NewProgress(e *cli.Env) func(rootkey.Member) {
	progress := term.NewProgress(e.Stderr, time.Now())
	return func(m rootkey.Member) {
		progress.UpdateNode(term.SafeText(m.Node), m.State, term.DetailSuffix(m.Problem))
	}
}

// DescribeStage returns the progress to report if the command is interrupted.
func DescribeStage(stage rootkey.Stage) string {
	switch stage {
	case rootkey.BothTrusted:
		return "both root keys are trusted for now. To continue, run the command again"
	case rootkey.Replaced:
		return "the root key was replaced, and the hosts will learn of the change automatically"
	}
	return "nothing was changed"
}
