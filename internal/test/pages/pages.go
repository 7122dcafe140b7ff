// Package pages reads the tables of the manual, so that tests can compare them with the code.
package pages

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Compare fails the test unless a page and the code have the same set of items. It prints only the difference.
func Compare(t *testing.T, what string, inPage, inCode []string) {
	t.Helper()
	if len(inCode) == 0 {
		t.Fatalf("%s: found none in the code; this test looks in the wrong place", what)
	}
	if missing := subtract(inCode, inPage); len(missing) > 0 {
		t.Errorf("%s: the code has %q, and the page does not", what, missing)
	}
	if surplus := subtract(inPage, inCode); len(surplus) > 0 {
		t.Errorf("%s: the page has %q, and the code does not", what, surplus)
	}
}

// subtract returns the sorted set of the items that are in all but not in excluded.
func subtract(all, excluded []string) []string {
	set := slices.Compact(slices.Sorted(slices.Values(all)))
	return slices.DeleteFunc(set, func(item string) bool { return slices.Contains(excluded, item) })
}

// Rows returns the cells of the first table under a heading, without the header row and without backquotes.
func Rows(t *testing.T, document, heading string) [][]string {
	t.Helper()
	table := rowsAsWritten(t, document, heading)
	for _, cells := range table {
		for i := range cells {
			cells[i] = strings.ReplaceAll(cells[i], "`", "")
		}
	}
	return table
}

// rowsAsWritten is like Rows, but keeps the backquotes.
func rowsAsWritten(t *testing.T, document, heading string) (rows [][]string) {
	t.Helper()
	text, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	_, section, ok := strings.Cut(string(text), "\n"+heading+"\n")
	if !ok {
		t.Fatalf("%s has no heading %q", document, heading)
	}
	for line := range strings.Lines(section + "\n") {
		row, ok := strings.CutPrefix(strings.TrimSpace(line), "|")
		switch {
		case ok:
			const bar = "\x00" // placeholder for an escaped bar inside a cell
			var cells []string
			for cell := range strings.SplitSeq(strings.TrimSuffix(strings.ReplaceAll(row, `\|`, bar), "|"), "|") {
				cells = append(cells, strings.ReplaceAll(strings.TrimSpace(cell), bar, `\|`))
			}
			rows = append(rows, cells)
		case len(rows) > 0:
			return rows[2:] // skip the header and the separator
		}
	}
	t.Fatalf("%s has no table under %q", document, heading)
	return nil
}

// FirstColumn returns the names in the first column of a table. A cell may list several names, also in bold.
func FirstColumn(t *testing.T, document, heading string) (names []string) {
	t.Helper()
	for _, row := range Rows(t, document, heading) {
		names = append(names, strings.Split(strings.ReplaceAll(row[0], "**", ""), ", ")...)
	}
	return names
}
