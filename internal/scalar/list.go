package scalar

import (
	"strings"
	"unicode"

	"github.com/secgossip/secgossip/internal/pattern"
)

// SplitWords returns the entries of a list of words, such as addresses, that was typed as one
// text: words hold neither blanks nor commas.
func SplitWords(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) || isBlank(r) })
}

// pathSeparatorPattern matches what parts two absolute paths that were typed as one text. A comma and
// blanks can be in a path, but not in front of another absolute one.
var pathSeparatorPattern = pattern.New(`\s*[,;]\s*/|\n\s*/`)

// SplitPaths returns the entries of a list of paths that was typed as one text.
func SplitPaths(text string) (paths []string) {
	text = Trim(text)
	for text != "" {
		next := pathSeparatorPattern().FindStringIndex(text)
		if next == nil {
			return append(paths, text)
		}
		paths, text = append(paths, text[:next[0]]), text[next[1]-1:]
	}
	return paths
}

// Nearest returns the known word that was probably meant by another, or nothing.
func Nearest(word string, known []string) (nearest string) {
	least := min((len(word)+2)/3, len(word)-1)
	for _, candidate := range known {
		if d := editDistance(Fold(word), candidate); d <= least && (nearest == "" || d < least) {
			nearest, least = candidate, d
		}
	}
	return nearest
}

// editDistance counts the letters to insert, delete, replace or exchange with their neighbour to make b
// of a.
func editDistance(a, b string) int {
	var before, last []int
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		before, last, row = last, row, make([]int, len(b)+1)
		row[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			row[j+1] = min(last[j+1]+1, row[j]+1, last[j]+cost)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], before[j-1]+1)
			}
		}
	}
	return row[len(b)]
}
