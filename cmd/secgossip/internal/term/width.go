package term

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// widthOf estimates the number of columns that text occupies. It counts two columns for each non-Latin character.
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

// CutToWidth truncates a line to width columns.
func CutToWidth(line string, width int) string {
	columns := 0
	for i, r := range line {
		columns += widthOfRune(r)
		if columns > width {
			return line[:i]
		}
	}
	return line
}

// Shorten truncates text to width columns, and marks a truncation with "...".
func Shorten(text string, width int) string {
	if widthOf(text) <= width {
		return text
	}
	return CutToWidth(text, width-3) + "..."
}

// Wrap breaks text at spaces into at most the given number of lines, and indents all lines after the first.
// The last line may exceed width.
func Wrap(text string, width, lines int) (all []string) {
	for len(all) < lines-1 && widthOf(text) > width {
		end := strings.LastIndexByte(CutToWidth(text, width+1), ' ')
		if end <= len(wrapIndent) {
			break // a single word is longer than a line
		}
		all = append(all, text[:end])
		text = wrapIndent + text[end+1:]
	}
	return append(all, text)
}

const wrapIndent = "  "

// WithLabels moves the headings into the cells, as in "name: web", if the table is wider than the terminal.
// Otherwise it returns rows unchanged.
func WithLabels(rows [][]string, width int) [][]string {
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

// WriteTableWithin is like WriteTable, but moves columns that exceed width to indented lines below each row.
// A width of 0 means unlimited.
func WriteTableWithin(w io.Writer, rows [][]string, width int) {
	widths := columnWidths(rows)
	breaks := lineBreaks(widths, width)
	if len(breaks) == 0 {
		WriteTable(w, rows)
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
	line = strings.TrimRight(line, " ")
	if line != "" {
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

// lineBreaks returns the indexes of the columns that must begin a new line at this terminal width.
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
