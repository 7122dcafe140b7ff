package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// program is a build of secgossip or Serf. It is one column of the table.
type program struct {
	name    string
	bin     string
	start   func(setup) (system, error)
	figures []figure // of all turns
}

// newSecgossip returns the build of secgossip in the file bin.
func newSecgossip(ctx context.Context, name, bin string) *program {
	start := func(want setup) (system, error) { return startSecgossip(ctx, bin, want) }
	return &program{name, bin, start, measureSize(bin)}
}

// serfName is the name of Serf's program in tables.
const serfName = "Serf"

// buildSerf builds Serf's program in folder, from the module that go.mod names.
func buildSerf(ctx context.Context, folder string) (*program, error) {
	bin := filepath.Join(folder, "serf")
	err := runTool(ctx, ".", "go", "build", "-trimpath", "-ldflags", "-s -w", "-o", bin, "github.com/hashicorp/serf/cmd/serf")
	start := func(want setup) (system, error) { return startSerf(ctx, bin, filepath.Join(folder, rand.Text()), want) }
	return &program{serfName, bin, start, measureSize(bin)}, err
}

// buildCommit builds a commit of this repository in folder, with the Makefile of that commit.
func buildCommit(ctx context.Context, folder, commit string) (*program, error) {
	source := filepath.Join(folder, rand.Text())
	if err := os.Mkdir(source, 0o755); err != nil {
		return nil, err
	}
	for _, command := range [][]string{
		{"git", "archive", "--output", source + ".tar", "--end-of-options", commit},
		{"tar", "-xf", source + ".tar", "-C", source},
		{"make", "-C", source, "build", "VERSION=0.1.0"}, // a release, as in `make versus`
	} {
		if err := runTool(ctx, "..", command[0], command[1:]...); err != nil {
			return nil, fmt.Errorf("building commit %s: %w", commit, err)
		}
	}
	return newSecgossip(ctx, commit, filepath.Join(source, "bin", "secgossip")), nil
}

// runTool runs a command in folder. Its error contains the command's output.
func runTool(ctx context.Context, folder, name string, args ...string) error {
	command := exec.CommandContext(ctx, name, args...)
	command.Dir = folder
	if out, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return nil
}

// measureSize returns the file size of a program, or nil if the program was not built.
func measureSize(bin string) []figure {
	info, err := os.Stat(bin)
	if err != nil {
		return nil
	}
	return []figure{{"the program", "MiB", float64(info.Size()) / (1 << 20)}}
}

// compareFigures returns a table with the figures of all programs. Each ratio divides the first program's figure by
// the figure on its left.
func compareFigures(programs []*program) (result table) {
	header := []string{"measured", programs[0].name}
	for _, p := range programs[1:] {
		header = append(header, p.name, "ratio")
	}
	result.addRow(header...)
	isListed := make(map[string]bool)
	for _, p := range programs {
		for _, f := range p.figures {
			if isListed[f.what] {
				continue
			}
			isListed[f.what] = true
			ours := programs[0].findFigure(f.what)
			row := []string{f.what, ours.text()}
			for _, other := range programs[1:] {
				theirs := other.findFigure(f.what)
				row = append(row, theirs.text(), ratio(ours.value, theirs.value))
			}
			result.addRow(row...)
		}
	}
	return result
}

// findFigure returns the median of all turns for this description, or the zero figure.
func (p *program) findFigure(what string) (median figure) {
	var values []float64
	for _, f := range p.figures {
		if f.what == what {
			median, values = f, append(values, f.value)
		}
	}
	if len(values) > 0 {
		median.value = percentile(values, 50)
	}
	return median
}
