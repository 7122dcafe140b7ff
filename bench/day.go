package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// dayRate is the rate at which the benchmark fires these events, per second. The simulated day takes a
	// few minutes.
	dayRate = 400

	// dayLife is the lifetime of each event. With the default of five minutes, no event would expire during
	// the simulated day. About 4,000 events are valid at once, compared with 300 in a real day.
	dayLife = 10 * time.Second

	// dayCallers is the number of concurrent callers. Each fires one event at a time.
	dayCallers = 8

	// dayRest is the pause after the last event, in which agents free the memory of the events and close idle
	// connections.
	dayRest = 2 * time.Minute
)

// fireSteadily fires count events at dayRate.
func fireSteadily(ctx context.Context, s system, count int) error {
	problems := make([]error, dayCallers)
	var firing sync.WaitGroup
	begun := time.Now()
	for caller := range dayCallers {
		firing.Go(func() {
			for number := caller; number < count && problems[caller] == nil; number += dayCallers {
				payload := padded(fmt.Sprintf("day-%d-", number), ratePayload)
				problems[caller] = wait(ctx, time.Until(begun.Add(time.Duration(number)*time.Second/dayRate)))
				if err := s.fire(ctx, payload); err != nil && !errors.Is(err, errBusy) {
					problems[caller] = errors.Join(problems[caller], err)
				}
			}
		})
	}
	firing.Wait()
	return errors.Join(problems...)
}
