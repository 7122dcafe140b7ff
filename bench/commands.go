package main

import (
	"context"
	"fmt"
	"os"
	"time"
)

// calls is the number of runs of each command.
const calls = 50

// measureCommands measures the wall time of the most common commands, including process startup.
func measureCommands(ctx context.Context, s system) (figures []figure, err error) {
	for _, c := range []struct {
		name       string
		hasAddress bool
		args       []string
	}{
		{"members", false, []string{"members"}},
		{"members --rpc-addr", true, []string{"members"}},
		{"event", true, []string{"event", "bench"}},
	} {
		var took []time.Duration
		for range calls {
			command := s.command(ctx, c.hasAddress, c.args...)
			begun := time.Now()
			if out, err := command.CombinedOutput(); err != nil {
				return nil, fmt.Errorf("%v: %w: %s", c.name, err, out)
			}
			took = append(took, time.Since(begun))
		}
		figures = append(figures, figure{"the command `" + c.name + "`, median", "ms", milliseconds(percentile(took, 50))})
	}
	return figures, nil
}

// measureSize returns the file size of a program, or nil if the program was not built.
func measureSize(program string) []figure {
	info, err := os.Stat(program)
	if err != nil {
		return nil
	}
	return []figure{{"the program", "MiB", float64(info.Size()) / (1 << 20)}}
}
