package console

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/secgossip"
)

// membersText formats the number of members for each status. It omits the short-lived statuses suspect and
// leaving if their count is zero.
func membersText(count map[string]int) string {
	var parts []string
	for _, status := range cluster.Statuses {
		if n := count[status]; n > 0 ||
			status != string(secgossip.StatusSuspect) && status != string(secgossip.StatusLeaving) {
			parts = append(parts, fmt.Sprintf("%d %s", n, status))
		}
	}
	return strings.Join(parts, ", ")
}

// PrintHealth writes the text output of `status`.
func PrintHealth(w io.Writer, v cluster.Health) {
	epoch := "none yet"
	if v.Epoch > 0 {
		epoch = fmt.Sprintf("%d, in use for %s", v.Epoch, time.Duration(v.AgeSeconds)*time.Second)
	}
	term.WriteTable(w, [][]string{
		{"cluster", term.SafeText(v.Cluster)},
		{"node", term.SafeText(v.Node)},
		{"members", membersText(v.Members)},
		{"gossip key", epoch},
		{"acting keeper", term.SafeText(cmp.Or(v.Keeper, "NONE"))},
		{"clock", v.ClockText()},
	})
	if calm := v.SummaryText(); calm != "" {
		fmt.Fprintf(w, "\n%s\n", calm)
	}
	for _, warning := range v.Warnings {
		fmt.Fprintf(w, "\nWARNING: %s.\n  hint: %s\n", term.SafeText(warning.Description),
			term.SafeText(warning.FormatStep()))
	}
	for _, advice := range v.Advice {
		fmt.Fprintf(w, "\nTO DO: %s.\n  hint: %s\n", term.SafeText(advice.Description),
			term.SafeText(advice.FormatStep()))
	}
	if len(v.VanishedNodes) > 0 {
		fmt.Fprintf(w, "\nNote: %s.\n", VanishedText(v.VanishedNodes))
	}
	for _, note := range v.HeldBack {
		fmt.Fprintf(w, "\nNote: %s.\n  hint: %s\n", term.SafeText(note.Description), term.SafeText(note.FormatStep()))
	}
}

// VanishedText describes the temporary hosts that have been absent for too long. It names only the first hosts, because
// a group can lose hundreds in a day.
func VanishedText(names []string) string {
	const most = 8
	list := scalar.JoinAtMost(lists.Convert(names, term.SafeText), ", ", most)
	return "these temporary hosts have vanished and are not expected back: " + list
}
