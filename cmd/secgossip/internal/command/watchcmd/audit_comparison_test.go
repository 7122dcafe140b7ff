package watchcmd

import (
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/agent/audit"
)

func TestAuditVerifyNamesOnlyTheCheckpointsThatItHasCompared(t *testing.T) {
	var out strings.Builder
	printComparison(&out, map[uint64]audit.Hash{7: {}, 8: {}, 9: {}}, map[string][]audit.Head{
		"a": {{Number: 3}}, "b": {{Number: 7}, {Number: 8}}, "c": nil,
	})
	const want = "Matched the latest checkpoints stored on b, up to record 8.\nRoot on this host could rewrite"
	if !strings.HasPrefix(out.String(), want) {
		t.Errorf("got %q, want %q first", out.String(), want)
	}
}
