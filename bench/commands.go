package main

import (
	"context"
	"fmt"
	"time"
)

// commands holds the measurements of the most common commands.
var commands = []measurement{
	measureCommand("members", false, "members"),
	measureCommand("members --rpc-addr", true, "members"),
	measureCommand("event", true, "event", "bench"),
}

// measureCommand returns a measurement of the wall time of one command, including process startup.
func measureCommand(name string, hasAddress bool, args ...string) measurement {
	return measurement{name, func(ctx context.Context, s system) ([]figure, error) {
		command := s.command(ctx, hasAddress, args...)
		begun := time.Now()
		if out, err := command.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("%w: %s", err, out)
		}
		return []figure{{"the command `" + name + "`, median", "ms", milliseconds(time.Since(begun))}}, nil
	}}
}
