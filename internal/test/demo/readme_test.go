package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

var program lab.Binary

func TestMain(m *testing.M) { os.Exit(program.Run(m)) }

func TestReadmeShowsTheRealOutputOfABrokenDeploy(t *testing.T) {
	if testing.Short() {
		t.Skip("starts three agents: make full runs it")
	}
	readme, err := os.ReadFile("../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)```console\n\\$ (.*?)```").FindSubmatch(readme)
	if block == nil {
		t.Fatal("README.md has no console block, want the broken deploy")
	}
	output := runDeploy(t)
	for line := range strings.Lines(string(block[1])) {
		if !strings.Contains(normalizeOutput(output), normalizeOutput(line)) {
			t.Errorf("README.md shows %q, but the demo prints:\n%s", line, output)
		}
	}
}

// runDeploy starts the agents of the demo, and returns the output of its deploys.
func runDeploy(t *testing.T) string {
	t.Helper()
	bin, err := program.Path()
	if err != nil {
		t.Fatal(err)
	}
	f, err := newFolder(bin, filepath.Join(program.ForTest(t, "readme").Path, "mem.txt"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.removeFolders()
	c := newCluster(f)
	defer lab.StopAll(c.nodes)
	ctx, fail := context.WithCancelCause(t.Context())
	defer fail(nil)
	var output strings.Builder
	n := &narrator{output: &output, fail: fail}
	for _, step := range []func(context.Context, *narrator, *cluster) error{startCluster, deploy} {
		if err := step(ctx, n, c); err != nil {
			c.showLogs(&output)
			t.Fatalf("%v\n%s", err, &output)
		}
	}
	return output.String()
}

// normalizeOutput removes the durations and the widths of columns, which differ between runs.
func normalizeOutput(text string) string {
	text = regexp.MustCompile(`(?m) [\d.]+ s$`).ReplaceAllString(text, "")
	return regexp.MustCompile(` +`).ReplaceAllString(strings.ReplaceAll(text, "\n", " \n"), " ")
}
