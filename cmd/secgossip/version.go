package main

import (
	"fmt"
	"io"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
)

// version is set by `make build`.
var version string

// release returns the variable version. If that is empty, as after `go install`, it returns the module version.
func release() string {
	if version != "" {
		return version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return versionOf("")
	}
	return versionOf(info.Main.Version)
}

// versionOf converts a module version such as "v1.2.3" to a release number.
func versionOf(module string) string {
	if version, ok := strings.CutPrefix(module, "v"); ok {
		return version
	}
	return "dev" // built in a working tree
}

func newVersionCmd(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Example: `  # Show which version is installed
  secgossip version`,
		RunE: func(*cobra.Command, []string) error { return printVersion(e) },
	}
}

func printVersion(e *cli.Env) error {
	return e.PrintResult(struct {
		Version string `json:"version"`
	}{release()}, func(w io.Writer) { fmt.Fprintf(w, "secgossip %s\n", release()) })
}
