package scalar

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/secgossip/secgossip/internal/parse/pattern"
)

// SplitWords splits a list of words, such as addresses, at commas, semicolons and whitespace.
func SplitWords(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool {
		return r == ',' || r == ';' || unicode.IsSpace(r) || isBlank(r)
	})
}

// pathSeparatorPattern matches a comma, semicolon or newline that is followed by an absolute path. Other
// commas and spaces are part of a path.
var pathSeparatorPattern = pattern.New(`\s*[,;]\s*/|\n\s*/`)

// SplitPaths splits a text that contains several absolute paths.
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

// NearestWord returns the known word that is closest to a misspelled word, or "" if no word is close enough.
func NearestWord(word string, known []string) (nearest string) {
	least := min((len(word)+2)/3, len(word)-1)
	word = NormalizeName(word)
	for _, candidate := range known {
		if len(word)-len(candidate) > least {
			continue // the distance is at least this difference, and is expensive for a long word
		}
		if d := editDistance(word, candidate); d <= least && (nearest == "" || d < least) {
			nearest, least = candidate, d
		}
	}
	return nearest
}

// editDistance returns the number of insertions, deletions, substitutions and adjacent transpositions that
// turn a into b.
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

// JoinAtMost joins the first limit items and counts the other items, as in "a, b and 3 more".
func JoinAtMost(items []string, separator string, limit int) string {
	if more := len(items) - limit; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:limit], separator), more)
	}
	return strings.Join(items, separator)
}
