package main

import (
	"fmt"
	"io"
	"strings"
)

// table is a Markdown table in the format of docs/internals/measurements.md. Its first row is the header.
type table struct {
	rows  [][]string
	notes []string // lines below the table, such as the reason for a skipped measurement
}

func (t *table) addRow(cells ...string) { t.rows = append(t.rows, cells) }

func (t table) print(w io.Writer) {
	for i, row := range t.rows {
		fmt.Fprintf(w, "| %s |\n", strings.Join(row, " | "))
		if i == 0 {
			fmt.Fprintf(w, "|%s\n", strings.Repeat(" --- |", len(row)))
		}
	}
	fmt.Fprintln(w)
	for _, note := range t.notes {
		fmt.Fprintf(w, "%s\n\n", note)
	}
}

// ratio formats value / reference, or a dash if there is no reference.
func ratio(value, reference float64) string {
	if reference == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", value/reference)
}
