//go:build linux

package sim

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestEachExcuseQuotesTheManual(t *testing.T) {
	source, err := os.ReadFile("excuses.go")
	if err != nil {
		t.Fatal(err)
	}
	quotes := regexp.MustCompile(`excuse = "(\S+): (.+)"`).FindAllStringSubmatch(string(source), -1)
	if want := strings.Count(string(source), " = "); len(quotes) != want {
		t.Errorf("got %d excuses with a page and a quote, want %d", len(quotes), want)
	}
	for _, quote := range quotes {
		paths, _ := filepath.Glob("../../../docs/*/" + quote[1]) // the pattern is valid
		if len(paths) > 1 {                                      // a guide may have the name of a page of the reference
			paths, _ = filepath.Glob("../../../docs/reference/" + quote[1])
		}
		if len(paths) != 1 {
			t.Fatalf("got the pages %q, want one %s", paths, quote[1])
		}
		page, err := os.ReadFile(paths[0])
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(strings.Join(strings.Fields(string(page)), " "), quote[2]) {
			t.Errorf("%s lacks %q: correct the quote in excuses.go, or remove the excuse", quote[1], quote[2])
		}
	}
}
