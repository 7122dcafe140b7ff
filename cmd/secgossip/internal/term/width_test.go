package term

import (
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/hostiletext"
)

func TestTableIsBrokenBetweenColumnsOnANarrowTerminal(t *testing.T) {
	rows := [][]string{{"web-1", "192.0.2.1:7946", "alive", ""}, {"web-10", "192.0.2.10:7946", "failed", "stream"}}
	for width, want := range map[int]string{
		0:  "web-1   192.0.2.1:7946   alive   \nweb-10  192.0.2.10:7946  failed  stream\n",
		39: "web-1   192.0.2.1:7946   alive   \nweb-10  192.0.2.10:7946  failed  stream\n",
		38: "web-1   192.0.2.1:7946   alive\nweb-10  192.0.2.10:7946  failed\n  stream\n",
		20: "web-1\n  192.0.2.1:7946\n  alive\nweb-10\n  192.0.2.10:7946\n  failed  stream\n",
	} {
		var out strings.Builder
		WriteTableWithin(&out, rows, width)
		if out.String() != want {
			t.Errorf("%d columns: got\n%s\nwant\n%s", width, out.String(), want)
		}
	}
	var out strings.Builder
	headed := [][]string{{"NAME", "LAST RUN"}, {"deploy", "never"}}
	WriteTableWithin(&out, WithLabels(headed, 16), 16)
	if out.String() != "NAME    LAST RUN\ndeploy  never\n" {
		t.Errorf("a table that fits has lost its headings:\n%s", out.String())
	}
	out.Reset()
	WriteTableWithin(&out, WithLabels(headed, 15), 15)
	if out.String() != "name: deploy\n  last run: never\n" {
		t.Errorf("cells have no labels:\n%s", out.String())
	}
}

func TestWrappedTextFitsAndLosesNoWord(t *testing.T) {
	if got := strings.Join(Wrap("no answer from web-2, web-3", 16, 9), "|"); got != "no answer from|  web-2, web-3" {
		t.Errorf("got %q", got)
	}
	for i, text := range hostiletext.Texts(3, 300, "canary") {
		width := 1 + i%50
		lines := Wrap(text, width, 5)
		for _, line := range lines[:len(lines)-1] {
			if widthOf(line) > width {
				t.Fatalf("%q takes more than %d columns", line, width)
			}
		}
		if got := strings.Join(lines, ""); strings.ReplaceAll(got, " ", "") != strings.ReplaceAll(text, " ", "") {
			t.Fatalf("%q became %q", text, got)
		}
	}
}
