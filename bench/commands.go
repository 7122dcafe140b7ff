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
	for _, args := range [][]string{{"members"}, {"event", "bench"}} {
		var took []time.Duration
		for range calls {
			command := s.command(ctx, 0, args...)
			begun := time.Now()
			if out, err := command.CombinedOutput(); err != nil {
				return nil, fmt.Errorf("%v: %w: %s", args, err, out)
			}
			took = append(took, time.Since(begun))
		}
		figures = append(figures, figure{"the command `" + args[0] + "`, median", "ms", milliseconds(percentile(took, 50))})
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
