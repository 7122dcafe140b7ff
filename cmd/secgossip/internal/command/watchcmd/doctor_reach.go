package watchcmd

import (
	"fmt"
	"io"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
)

// routeSymbols maps the route between two members to its symbol in the reachability table.
var routeSymbols = map[string]string{"udp": "ok", "stream": "tcp", "none": "NO", "": "?"}

// maxNameWidth limits node names in the reachability table, so that 13 nodes fit into 80 columns.
const maxNameWidth = 20

// describeReach prints a matrix that shows which members can reach each other.
func describeReach(w io.Writer, all []doctor.ProbeReport) {
	if len(all) < 2 {
		return
	}
	fmt.Fprintln(w, "\nReachability between hosts (ok: UDP; tcp: only TCP; NO: not directly; ?: unknown):")
	title := []string{""}
	for i := range all {
		title = append(title, fmt.Sprint(i+1))
	}
	rows := [][]string{title}
	for i, from := range all {
		name := term.SafeText(from.Node)
		row := []string{fmt.Sprintf("%d %s", i+1, name[:min(len(name), maxNameWidth)])}
		for j, to := range all {
			if i == j {
				row = append(row, "-")
			} else {
				row = append(row, routeSymbols[from.Ways[to.Node]])
			}
		}
		rows = append(rows, row)
	}
	term.WriteTable(w, rows)
}
