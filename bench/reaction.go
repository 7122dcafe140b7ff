package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// measureReaction returns a measurement of the time from the start of the command `event` until its handler has written
// the payload. Without flags, Serf first waits for further events to coalesce.
func measureReaction(flags ...string) measurement {
	args := slices.Concat([]string{"event"}, flags)
	name := "the command `" + strings.Join(args, " ") + "` to its handler"
	return measurement{name, func(ctx context.Context, s system) ([]figure, error) {
		if err := wait(ctx, handlerPause); err != nil {
			return nil, err
		}
		notes, err := watchOutputs(s)
		if err != nil {
			return nil, err
		}
		defer notes.file.Close()
		payload := rand.Text()
		command := s.command(ctx, true, slices.Concat(args, []string{"bench", payload})...)
		begun := time.Now()
		if err := command.Start(); err != nil {
			return nil, err
		}
		writtenAt, missing, err := notes.await(payload, begun.Add(handlerWait))
		if err := errors.Join(err, command.Wait()); err != nil {
			return nil, err
		}
		if missing > 0 {
			return nil, fmt.Errorf("the handler has not run within %v", handlerWait)
		}
		return []figure{{name + ", median", "ms", milliseconds(writtenAt.Sub(begun))}}, nil
	}}
}
