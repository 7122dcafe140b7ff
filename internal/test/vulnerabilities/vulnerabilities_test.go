// Package vulnerabilities tests `make vulnerabilities` with a database of one invented entry.
package vulnerabilities

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/secgossip/secgossip/internal/test/slow"
)

const (
	id       = "GO-9999-0001"
	modified = `"modified": "2026-01-01T00:00:00Z"`
)

// scan runs the target on a small package. The database lists strings.NewReplacer as vulnerable before a Go version.
func scan(t *testing.T, fixedVersion string) (output string, err error) {
	file := func(format string, args ...any) *fstest.MapFile {
		return &fstest.MapFile{Data: fmt.Appendf(nil, format, args...)}
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"index/db.json":      file(`{%s}`, modified),
		"index/modules.json": file(`[{"path": "stdlib", "vulns": [{"id": %q, %s}]}]`, id, modified),
		"ID/" + id + ".json": file(`{"id": %q, %s, "database_specific": {}, "affected": [{
			"package": {"name": "stdlib", "ecosystem": "Go"},
			"ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": %q}]}],
			"ecosystem_specific": {"imports": [{"path": "strings", "symbols": ["NewReplacer"]}]}}]}`,
			id, modified, fixedVersion),
	}); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(),
		"make", "-C", "../../..", "vulnerabilities", "VULNDB=file://"+dir, "SCANNED=./internal/shell").CombinedOutput()
	return string(out), err
}

func TestTargetFailsUntilGoHasTheFix(t *testing.T) {
	if testing.Short() {
		t.Skip("builds govulncheck: make full runs it")
	}
	slow.SkipUnlessRequested(t)
	if out, err := scan(t, "1.999.0"); err == nil || !strings.Contains(out, id) {
		t.Errorf("got %v, want a failure that names %s:\n%s", err, id, out)
	}
	if out, err := scan(t, "1.26.0"); err != nil {
		t.Errorf("got %v, want success with the fix:\n%s", err, out)
	}
}
