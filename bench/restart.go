package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// crowdTimeout limits the wait until the agents of a large cluster have found each other.
	crowdTimeout = 4 * time.Minute

	// calmTime is the pause before a power cut, and the length of the measurement after the recovery.
	calmTime = 30 * time.Second
)

// measureRestarts measures a power cut in clusters of two sizes. Each cluster has the machine to itself.
func measureRestarts(ctx context.Context, programs []*program) error {
	var problems []error
	for _, agents := range []int{25, 100} {
		for _, p := range programs {
			fmt.Fprintf(os.Stderr, "starting %d agents of %s\n", agents, p.name)
			s, err := p.start(setup{agents: agents})
			if err != nil {
				return errors.Join(append(problems, fmt.Errorf("%s: %w", p.name, err))...)
			}
			figures, err := measureRestart(ctx, s)
			subject{system: s, program: p}.recordFigures(figures)
			// Agents that leave one by one would need minutes.
			if err := errors.Join(err, forAllAgents(s, s.kill), s.stop()); err != nil {
				problems = append(problems, fmt.Errorf("%d agents of %s: %w", agents, p.name, err))
			}
		}
	}
	return errors.Join(problems...)
}

// measureRestart kills all agents, starts them at once, and measures their recovery.
func measureRestart(ctx context.Context, s system) ([]figure, error) {
	if err := awaitCrowd(ctx, s); err != nil {
		return nil, fmt.Errorf("first start: %w", err)
	}
	if err := wait(ctx, calmTime); err != nil {
		return nil, err
	}
	s.closeClients()
	if err := forAllAgents(s, s.kill); err != nil {
		return nil, err
	}
	begun := time.Now()
	recovery, err := countLoopbackBytes(func() error {
		if err := forAllAgents(s, func(agent int) error { return s.revive(ctx, agent) }); err != nil {
			return err
		}
		return awaitCrowd(ctx, s)
	})
	if err != nil {
		return nil, err
	}
	took := time.Since(begun)
	afterwards, err := countLoopbackBytes(func() error { return wait(ctx, calmTime) })
	if err != nil {
		return nil, err
	}
	what, agents := fmt.Sprintf("restart of %d agents: ", s.size()), float64(s.size())
	return []figure{
		{what + "three agents list all as alive", "s", took.Seconds()},
		{what + "traffic of a host until then", "MB", recovery / agents / 1e6},
		{what + "traffic of a host in the next " + calmTime.String(), "MB", afterwards / agents / 1e6},
		{what + "agents that then list all as alive", "%", 100 * float64(countRecovered(ctx, s)) / agents},
	}, nil
}

// forAllAgents calls do for all agents at the same time, and waits for the calls.
func forAllAgents(s system, do func(agent int) error) error {
	problems := make([]error, s.size())
	var running sync.WaitGroup
	for agent := range s.size() {
		running.Go(func() { problems[agent] = do(agent) })
	}
	running.Wait()
	return errors.Join(problems...)
}

// awaitCrowd waits until three agents have listed all agents as alive. Further calls would distort the figures.
func awaitCrowd(ctx context.Context, s system) error {
	ctx, cancel := context.WithTimeout(ctx, crowdTimeout)
	defer cancel()
	for _, agent := range []int{0, s.size() / 2, s.size() - 1} {
		for !hasRecovered(ctx, s, agent) {
			if err := wait(ctx, time.Second); err != nil {
				return fmt.Errorf("agent %d did not list all agents within %v: %w", agent, crowdTimeout, err)
			}
		}
	}
	return nil
}

func countRecovered(ctx context.Context, s system) (count int) {
	ctx, cancel := context.WithTimeout(ctx, crowdTimeout)
	defer cancel()
	for agent := range s.size() {
		if hasRecovered(ctx, s, agent) {
			count++
		}
	}
	return count
}

func hasRecovered(ctx context.Context, s system, agent int) bool {
	count, err := s.alive(ctx, agent)
	return err == nil && count == s.size()
}

// countLoopbackBytes returns the bytes that all programs of this machine send on loopback during a function.
func countLoopbackBytes(during func() error) (float64, error) {
	before, err := readLoopbackBytes()
	if err != nil {
		return 0, err
	}
	if err := during(); err != nil {
		return 0, err
	}
	after, err := readLoopbackBytes()
	return after - before, err
}

func readLoopbackBytes() (float64, error) {
	text, err := os.ReadFile("/proc/net/dev")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == "lo:" {
			return strconv.ParseFloat(fields[1], 64)
		}
	}
	return 0, errors.New("/proc/net/dev lists no loopback interface")
}
