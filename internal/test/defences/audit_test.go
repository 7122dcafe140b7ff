package defences

import (
	"path"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/pages"
)

func TestAuditPageNamesTheFileOfEachCheck(t *testing.T) {
	isNamed := make(map[string]bool)
	for _, row := range pages.Rows(t, "../../../docs/internals/audit.md", "## Order of reading") {
		for name := range strings.SplitSeq(row[2], ", ") {
			file := path.Join(row[1], name)
			isNamed[file] = readFile(t, file) != "" // fails for a file that no longer exists
		}
	}
	for _, r := range removals {
		if !isNamed[r.file] {
			t.Errorf("audit.md lacks %s, which has a check for %s", r.file, r.id)
		}
	}
}
