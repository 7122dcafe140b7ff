package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// rateTime is how long the client fires events at its maximum rate.
	rateTime = 5 * time.Second

	// ratePayload is the payload size in the rate measurement, in bytes.
	ratePayload = 64
)

// measureRate returns a measurement that fires events from one client as fast as possible, with inFlight
// concurrent calls. It reports the rate, the CPU time, and lost, duplicated and reordered events.
func measureRate(inFlight int) func(context.Context, system) ([]figure, error) {
	return func(ctx context.Context, s system) ([]figure, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		what := fmt.Sprintf("events of %d B, %d at a time", ratePayload, inFlight)
		streams, err := listenAll(ctx, s)
		if err != nil {
			return nil, err
		}
		mark := rand.Text()[:8] // Serf may still deliver events of an earlier turn
		counts := make([]deliveries, len(streams))
		var hearing sync.WaitGroup
		for agent, events := range streams {
			hearing.Go(func() { counts[agent] = countDeliveries(ctx, events, mark) })
		}
		before, err := totalCPUTime(s)
		if err != nil {
			return nil, err
		}
		begun := time.Now()
		taken, err := fireAll(ctx, s, inFlight, mark, begun.Add(rateTime))
		took := time.Since(begun)
		if err != nil {
			return nil, err
		}
		if err := wait(ctx, time.Second); err != nil { // include the CPU time of events in flight
			return nil, err
		}
		after, err := totalCPUTime(s)
		if err != nil {
			return nil, err
		}
		hearing.Wait()
		var lost, doubled, unordered int
		for _, c := range counts {
			lost, doubled, unordered = lost+taken-len(c.seen), doubled+c.doubled, unordered+c.unordered
		}
		all := float64(taken * len(streams))
		return []figure{
			{what + ": taken in", "/s", float64(taken) / took.Seconds()},
			{what + ": processor time of one, client and all agents", "ms", milliseconds(after-before) / float64(taken)},
			{what + ": lost", "%", 100 * float64(lost) / all},
			{what + ": come twice", "%", 100 * float64(doubled) / all},
			{what + ": out of order", "%", 100 * float64(unordered) / all},
		}, nil
	}
}

// fireAll fires events until the deadline and returns the number of accepted events. Each caller numbers its
// own events.
func fireAll(ctx context.Context, s system, callers int, mark string, deadline time.Time) (int, error) {
	var taken atomic.Int64
	problems := make([]error, callers)
	var firing sync.WaitGroup
	for caller := range callers {
		firing.Go(func() {
			for number := 0; time.Now().Before(deadline); number++ {
				payload := padded(fmt.Sprintf("%d %d %s", caller, number, mark), ratePayload)
				switch err := s.fire(ctx, payload); {
				case err == nil:
					taken.Add(1)
				case !errors.Is(err, errBusy):
					problems[caller] = err
					return
				}
			}
		})
	}
	firing.Wait()
	return int(taken.Load()), errors.Join(problems...)
}

// deliveries records the events that arrived at one agent.
type deliveries struct {
	seen      map[[2]int]bool // keyed by caller and event number
	doubled   int
	unordered int // events that arrived after a later event of the same caller
}

// countDeliveries records the events with this mark until none has arrived for rateTime.
func countDeliveries(ctx context.Context, events <-chan string, mark string) deliveries {
	h := deliveries{seen: make(map[[2]int]bool)}
	last := make(map[int]int)
	for {
		select {
		case payload, ok := <-events:
			if !ok {
				return h
			}
			fields := strings.Fields(payload)
			if len(fields) != 3 || !strings.HasPrefix(fields[2], mark) {
				continue // event of an earlier measurement
			}
			caller, _ := strconv.Atoi(fields[0])
			number, _ := strconv.Atoi(fields[1])
			switch event := [2]int{caller, number}; {
			case h.seen[event]:
				h.doubled++
			default:
				h.seen[event] = true
				if number < last[caller] {
					h.unordered++
				}
				last[caller] = max(last[caller], number)
			}
		case <-time.After(rateTime):
			return h
		case <-ctx.Done():
			return h
		}
	}
}

// totalCPUTime returns the CPU time that all agents and this process have used.
func totalCPUTime(s system) (time.Duration, error) {
	agents, _, err := usage(s)
	var own syscall.Rusage
	err = errors.Join(err, syscall.Getrusage(syscall.RUSAGE_SELF, &own))
	return agents + time.Duration(own.Utime.Nano()+own.Stime.Nano()), err
}

const (
	// killedEvents is the number of accepted events at which all agents are killed. Their handlers have
	// processed only a few of them by then.
	killedEvents = 200

	// killedWait is the time without a handler run after which the handlers count as finished.
	killedWait = 15 * time.Second
)

// measureKilled kills all agents while events arrive and restarts them. It reports the share of accepted
// events whose handlers never ran or ran twice.
func measureKilled(ctx context.Context, s system) ([]figure, error) {
	taken := make([]bool, 2*killedEvents)
	var count atomic.Int64
	killed := make(chan struct{})
	var firing sync.WaitGroup
	for number := range taken {
		firing.Go(func() {
			taken[number] = s.fire(ctx, fmt.Sprintf("killed-%d", number)) == nil
			if taken[number] && count.Add(1) == killedEvents {
				close(killed)
			}
		})
	}
	select {
	case <-killed:
	case <-time.After(time.Minute):
		return nil, errors.New("too few events were taken in")
	}
	var killing sync.WaitGroup
	problems := make([]error, s.size())
	for agent := range s.size() {
		killing.Go(func() { problems[agent] = s.kill(agent) })
	}
	killing.Wait()
	for agent := range s.size() {
		problems[agent] = errors.Join(problems[agent], s.revive(ctx, agent))
	}
	if err := errors.Join(problems...); err != nil {
		return nil, err
	}
	firing.Wait()
	runs, err := awaitRuns(ctx, s)
	if err != nil {
		return nil, err
	}
	var all, never, twice int
	for number := range taken {
		for agent := range s.size() {
			n := runs[agent][fmt.Sprintf("killed-%d", number)]
			if taken[number] {
				all++
				never += max(0, 1-n)
			}
			twice += max(0, n-1)
		}
	}
	const what = "all 3 agents killed while events come: "
	return []figure{
		{what + "never run", "%", 100 * float64(never) / float64(all)},
		{what + "run twice", "%", 100 * float64(twice) / float64(all)},
	}, nil
}

// awaitRuns waits until the handlers have finished, and returns the number of runs for each agent and
// payload.
func awaitRuns(ctx context.Context, s system) ([]map[string]int, error) {
	size, since := int64(-1), time.Now()
	for time.Since(since) < killedWait {
		var now int64
		for agent := range s.size() {
			info, err := os.Stat(s.outputFile(agent))
			if err != nil {
				return nil, err
			}
			now += info.Size()
		}
		if now != size {
			size, since = now, time.Now()
		}
		if err := wait(ctx, time.Second); err != nil {
			return nil, err
		}
	}
	var all []map[string]int
	for agent := range s.size() {
		text, err := os.ReadFile(s.outputFile(agent))
		if err != nil {
			return nil, err
		}
		runs := make(map[string]int)
		for line := range strings.Lines(string(text)) {
			runs[strings.TrimSpace(line)]++
		}
		all = append(all, runs)
	}
	return all, nil
}
