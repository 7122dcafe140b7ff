package docs

import (
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/problem"
)

// codesHeading begins the last section of troubleshooting.md.
const codesHeading = "\n## Codes\n"

func TestTroubleshootingListsEachCode(t *testing.T) {
	t.Chdir(manualFolder)
	_, section, _ := strings.Cut(read(t, "reference/troubleshooting.md"), codesHeading)
	cells := allMatches(`(?m)^\| .+? \| (.+) \|$`, section)
	compare(t, "codes", allMatches("`([^`]+)`", strings.Join(cells, " ")), problem.Codes())
}
