package cmdline

import (
	"math/rand/v2"
	"strings"
	"testing"
)

var pipeCases = map[string]bool{
	"pg_dump db | gzip > dump":                        true,
	"pg_dump db |& gzip > dump":                       true,
	"pg_dump db | gzip > new || exit 1":               true,
	"if pg_dump db | gzip > new; then mv new old; fi": true,
	"save() { pg_dump db | gzip; }; save > dump":      true,
	"count=$(grep ERROR log | wc -l)":                 true,
	"echo text | mail root":                           true,
	"list | grep x > found":                           true,
	"true && list | grep x > found":                   true,
	"if echo $(a | b) | grep -q x; then c; fi":        true,
	"# TODO pipefail\na | b":                          true,
	"echo set -o pipefail\na | b":                     true,
	"set -- -o pipefail\na | b":                       true,
	"a | b\nset -o pipefail":                          true,

	"set -o pipefail\npg_dump db | gzip > dump":      false,
	"set -euo pipefail; a | b":                       false,
	"set -o errexit -o pipefail && a | b":            false,
	"set +o pipefail\njournalctl | head":             false,
	"if list | sort | grep -q x; then echo y; fi":    false,
	"if a; then b; elif ! list | grep x; then c; fi": false,
	"until a && list | /bin/grep -q x; do b; done":   false,
	"a && list | grep -q x || exit 0":                false,
	"a || echo 'b | c'":                              false,
	"case $1 in a|b) c ;; esac":                      false,
	"cat <<END\na | b\nEND":                          false,
	"a | (":                                          false,
}

func TestUncheckedPipe(t *testing.T) {
	for line, expected := range pipeCases {
		if got := HasUncheckedPipe(line); got != expected {
			t.Errorf("%q: got %t, expected %t", line, got, expected)
		}
	}
}

// checkChoiceIsAccepted follows the hints about both mistakes.
func checkChoiceIsAccepted(t *testing.T, line string) {
	if lines := strings.Count(line, "\n") + 1; FindUncheckedList(line) > lines {
		t.Errorf("%q: got line %d, expected at most %d", line, FindUncheckedList(line), lines)
	}
	if HasUncheckedPipe("set -o pipefail\n"+line) || FindUncheckedList("set +e\n"+line) != 0 {
		t.Errorf("%q: got a refusal after the author's choice, expected none", line)
	}
}

func TestChoiceEndsEachRefusal(t *testing.T) {
	words := strings.Fields("a grep set -o | || && ; ! if then fi $( ) { }")
	random := rand.New(rand.NewPCG(179, 3))
	for range 5000 {
		var line string
		for range 1 + random.IntN(8) {
			line += words[random.IntN(len(words))] + " "
		}
		checkChoiceIsAccepted(t, line)
	}
}

func FuzzChoiceEndsEachRefusal(f *testing.F) {
	for line := range pipeCases {
		f.Add(line)
	}
	f.Fuzz(checkChoiceIsAccepted)
}
