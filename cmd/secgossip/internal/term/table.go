package term

import (
	"bufio"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
)

// TableOf returns the headings, followed by one row for each item.
func TableOf[T any](headings []string, items []T, rowOf func(T) []string) [][]string {
	return append([][]string{headings}, lists.Convert(items, rowOf)...)
}

// WriteTable writes rows in aligned columns.
func WriteTable(w io.Writer, rows [][]string) {
	buffered := bufio.NewWriter(w) // tabwriter writes each cell and each gap separately
	t := tabwriter.NewWriter(buffered, 0, 4, 2, ' ', 0)
	for _, row := range rows {
		io.WriteString(t, strings.Join(row, "\t")+"\n")
	}
	t.Flush()
	buffered.Flush()
}
