package main

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
)

// measureSealing runs the packet benchmarks, which measure secgossip and memberlist in the same run. It
// compares both sealing and opening in secgossip with sealing in memberlist, because memberlist classifies a
// message before it opens it.
func measureSealing(ctx context.Context, ours, theirs *program) error {
	bench := exec.CommandContext(ctx, "go", "test", "-run", "^$", "-bench", "(Seal|Open)AgainstOthers/memberlist", "-cpu", "1", "./secgossip/internal/seal")
	bench.Dir = ".."
	out, err := bench.CombinedOutput()
	if err != nil {
		return fmt.Errorf("benchmarks of packets: %w: %s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		fields := strings.Fields(line)
		for i, unit := range fields {
			value := 0.0
			if i > 0 {
				value, _ = strconv.ParseFloat(fields[i-1], 64)
			}
			switch {
			case unit == "ns/seal":
				ours.figures = append(ours.figures, figure{"to seal a packet of 1,182 bytes", "ns", value})
			case unit == "ns/open":
				ours.figures = append(ours.figures, figure{"to open one; memberlist: to seal", "ns", value})
			case unit == "ns/memberlist" && strings.Contains(line, "BenchmarkSeal"):
				theirs.figures = append(theirs.figures, figure{"to seal a packet of 1,182 bytes", "ns", value})
			case unit == "ns/memberlist":
				theirs.figures = append(theirs.figures, figure{"to open one; memberlist: to seal", "ns", value})
			}
		}
	}
	return nil
}
