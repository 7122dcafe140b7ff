package docs

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/pages"
)

func TestAuditRecommendsFilesThatExist(t *testing.T) {
	t.Chdir(manualFolder)
	for _, heading := range []string{"## If you have one afternoon", "## Order of reading"} {
		for _, row := range rows(t, "internals/audit.md", heading) {
			for file := range strings.SplitSeq(row[1], ", ") {
				if _, err := os.Stat("../" + file); err != nil {
					t.Errorf("%s: got %v, want each file to exist", heading, err)
				}
			}
		}
	}
}

func TestAuditListsEachInputFromOtherNodes(t *testing.T) {
	t.Chdir(manualFolder)
	const page = "internals/audit.md"
	for heading, inCode := range map[string][]string{
		"### Packet types":     listWireTypes(t, "Packet"),
		"### Frames":           listWireTypes(t, "Frame"),
		"### Built-in queries": allMatches(`Query += "(_\w+)"`, read(t, "../rpcauth/name.go")),
	} {
		compare(t, heading, firstColumn(t, page, heading), inCode)
		for _, row := range pages.Rows(t, page, heading) {
			if len(row) != 2 || slices.Contains(row, "") {
				t.Fatalf("got the row %q, want a type and a handler", row)
			}
			for file := range strings.SplitSeq(row[1], ", ") {
				if !path.IsAbs(file) {
					file = "/secgossip/internal/" + file
				}
				if _, err := os.Stat(".." + file); err != nil {
					t.Errorf("%s: got %v, want the file of its handler", row[0], err)
				}
			}
		}
	}
}

// listWireTypes returns the number and name of each packet type or frame type, as in "1 Gossip".
func listWireTypes(t *testing.T, kind string) (types []string) {
	files, err := filepath.Glob("../secgossip/internal/wire/*.go")
	if err != nil {
		t.Fatal(err)
	}
	declaration := regexp.MustCompile(`\b` + kind + `(\w+) +` + kind + `Type += (\d+)`)
	for _, file := range files {
		for _, match := range declaration.FindAllStringSubmatch(read(t, file), -1) {
			types = append(types, match[2]+" "+match[1])
		}
	}
	return types
}
