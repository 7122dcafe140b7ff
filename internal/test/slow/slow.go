// Package slow keeps the slowest suites out of a plain `go test ./...`, which allows each package 10 minutes.
package slow

import (
	"flag"
	"os"
	"testing"
)

// SkipUnlessRequested skips a test unless -run, -bench or TEST_LONG is set. The Makefile sets TEST_LONG.
func SkipUnlessRequested(t testing.TB) {
	t.Helper()
	isSet := func(name string) bool { return flag.Lookup(name).Value.String() != "" }
	if os.Getenv("TEST_LONG") == "" && !isSet("test.run") && !isSet("test.bench") {
		t.Skip("takes long: select it with -run, or run `make full`")
	}
}
