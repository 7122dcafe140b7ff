package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/term"
)

// outputWidth returns how many columns the terminal has that the output goes to, and 0 if that is no terminal.
func (e *env) outputWidth() int {
	out, ok := fileOf(e.stdout)
	if !ok {
		return 0
	}
	width, _, err := term.GetSize(int(out.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// widthOf returns how many columns a text takes. Letters beyond Latin may take two, and are counted so.
func widthOf(text string) (columns int) {
	for _, r := range text {
		columns += widthOfRune(r)
	}
	return columns
}

func widthOfRune(r rune) int {
	if r > 0x2ff {
		return 2
	}
	return 1
}

// cutToWidth cuts a line to a width.
func cutToWidth(line string, width int) string {
	columns := 0
	for i, r := range line {
		if columns += widthOfRune(r); columns > width {
			return line[:i]
		}
	}
	return line
}

// shorten cuts a text to a width, and shows that by dots.
func shorten(text string, width int) string {
	if widthOf(text) <= width {
		return text
	}
	return cutToWidth(text, width-3) + "..."
}

// wrap breaks a text between its words into lines of a width, all but the first indented. The last line may be
// longer.
func wrap(text string, width, lines int) (all []string) {
	for len(all) < lines-1 && widthOf(text) > width {
		end := strings.LastIndexByte(cutToWidth(text, width+1), ' ')
		if end <= len(wrapIndent) {
			break // a word that is longer than a line
		}
		all = append(all, text[:end])
		text = wrapIndent + text[end+1:]
	}
	return append(all, text)
}

const wrapIndent = "  "

// withLabels returns a table that is wider than a terminal without its headings: each cell has its own as a label.
// Any other table stays as it is.
func withLabels(rows [][]string, width int) [][]string {
	if len(lineBreaks(columnWidths(rows), width)) == 0 {
		return rows
	}
	var out [][]string
	for _, row := range rows[1:] {
		labelled := make([]string, len(row))
		for i, cell := range row {
			labelled[i] = strings.ToLower(rows[0][i]) + ": " + cell
		}
		out = append(out, labelled)
	}
	return out
}

// writeTableWithin writes rows in columns, as writeTable does. Columns that do not fit the width of a terminal go to indented
// lines below each row. With a width of 0 all of them fit.
func writeTableWithin(w io.Writer, rows [][]string, width int) {
	widths := columnWidths(rows)
	breaks := lineBreaks(widths, width)
	if len(breaks) == 0 {
		writeTable(w, rows)
		return
	}
	for _, row := range rows {
		line := ""
		for i, cell := range row {
			if slices.Contains(breaks, i) {
				printLine(w, line)
				line = wrapIndent
			}
			if cell != "" || line != wrapIndent {
				line += cell + strings.Repeat(" ", widths[i]-widthOf(cell)+columnGap)
			}
		}
		printLine(w, line)
	}
}

// printLine prints a line unless it is blank.
func printLine(w io.Writer, line string) {
	if line = strings.TrimRight(line, " "); line != "" {
		fmt.Fprintln(w, line)
	}
}

const columnGap = 2

func columnWidths(rows [][]string) (widths []int) {
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], widthOf(cell))
		}
	}
	return widths
}

// lineBreaks returns the columns that begin another line on a terminal of this width.
func lineBreaks(widths []int, width int) (breaks []int) {
	used := 0
	for i, column := range widths {
		if width > 0 && i > 0 && used+column > width {
			breaks, used = append(breaks, i), len(wrapIndent)
		}
		used += column + columnGap
	}
	return breaks
}
