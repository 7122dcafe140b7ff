package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	farPatience  = 30 * time.Second // limits each wait for an event, a rotation or the healing
	farWarmUp    = time.Minute      // between the start of a condition and its first measurement
	farIdleTime  = 2 * time.Minute  // during which the router counts idle traffic
	farPause     = 2 * time.Second  // between two events or rotations
	farStagger   = 20 * time.Second // between the start of the clusters for traffic and of the clusters for healing
	farEvents    = 30
	farRotations = 5
)

// farSplits holds the lengths of the splits. Each is long enough for the failure detector of Serf's profile wan. They
// differ, because Serf tries a failed member only every 30 s.
var farSplits = []time.Duration{120 * time.Second, 130 * time.Second, 140 * time.Second}

var conditions = []condition{
	{name: "no loss"}, {name: "20 % loss", loss: 0.2},
	{name: "UDP blocked", isUDPBlocked: true}, {name: "one slow host", hasSlowHost: true},
}

// farRows names the results of measureTraffic and measureHealing, in their order.
var farRows = []string{
	"idle traffic of a host", "event, median / maximum", "rotations that succeed, median", "false failures",
	"rotations by a far client that succeed, median", "healing, median / maximum",
}

// A farMeasurement returns the cells of a cluster under its condition. After an error, it returns the cells so far.
type farMeasurement func(context.Context, system, *router) (cells []string, err error)

// compareFarClusters measures one condition after the other, and prints a table. All conditions at once would overload
// a small machine. After an interrupt, the table has the turns so far.
func compareFarClusters(ctx context.Context, builds []*program, serfBin string) error {
	serfWith := func(profile string) *program {
		return &program{name: "Serf, " + profile, start: func(want setup) (system, error) {
			want.serfProfile = profile
			return startSerf(ctx, serfBin, filepath.Join(filepath.Dir(serfBin), strconv.Itoa(want.router.subnet)), want)
		}}
	}
	programs := append(builds, serfWith("lan"), serfWith("wan"))
	var turns []farTurn
	var problems []error
	for i, c := range conditions {
		turn, err := runFarTurn(ctx, programs, c, i*2*len(programs))
		fmt.Fprintln(os.Stderr, turn.describeIdleShare())
		turns = append(turns, turn)
		problems = append(problems, err)
		if ctx.Err() != nil {
			break
		}
	}
	tabulateFarTurns(programs, turns).print(os.Stdout)
	return errors.Join(problems...)
}

// runFarCluster starts a cluster on links without faults, measures it under one condition, and stops it.
func runFarCluster(
	ctx context.Context, p *program, c condition, subnet int, measure farMeasurement,
) (_ []string, err error) {
	defer func() {
		if err != nil {
			fmt.Fprintf(os.Stderr, "  %s, %s: %v\n", p.name, c.name, err)
		}
	}()
	r, err := startRouter(ctx, subnet)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.stop()) }()
	s, err := p.start(setup{agents: farHosts, router: r})
	if err != nil {
		return nil, err
	}
	defer func() {
		for agent := range s.size() {
			_ = s.kill(agent) // an orderly leave is slow on these links; an interrupt may have ended the agent
		}
		err = errors.Join(err, s.stop())
	}()
	if err := awaitAll(ctx, s); err != nil {
		return nil, err
	}
	fmt.Fprintf(os.Stderr, "measuring %s, %s\n", p.name, c.name)
	r.condition.Store(&c)
	if c.hasSlowHost {
		defer slowDown(ctx, processTree(s.pid(farHosts-1)))()
	}
	if err := wait(ctx, farWarmUp); err != nil {
		return nil, err
	}
	return measure(ctx, s, r)
}

// measureTraffic returns the cells of all rows except the healing.
func measureTraffic(ctx context.Context, s system, r *router) (cells []string, err error) {
	events := func(ctx context.Context, s system) (string, error) {
		if r.condition.Load().hasSlowHost {
			s = otherHosts{s}
		}
		return timeFarEvents(ctx, s)
	}
	idle := func(ctx context.Context, _ system) (string, error) { return countIdleBytes(ctx, r) }
	farClient := func(ctx context.Context, s system) (string, error) { return timeFarClientRotations(ctx, s, r) }
	for _, measure := range []func(context.Context, system) (string, error){
		idle, events, timeFarRotations, countFailures, farClient,
	} {
		cell, err := measure(ctx, s)
		if err != nil {
			return cells, err
		}
		cells = append(cells, cell)
	}
	return cells, nil
}

// countIdleBytes measures the IP bytes that an average host sends.
func countIdleBytes(ctx context.Context, r *router) (string, error) {
	before := r.sentBytes.Load()
	err := wait(ctx, farIdleTime)
	return fmt.Sprintf("%.0f B/s", float64(r.sentBytes.Load()-before)/farHosts/farIdleTime.Seconds()), err
}

// timeFarEvents measures the time from the call until an event has reached the last agent. It fires at a fixed rate.
func timeFarEvents(ctx context.Context, s system) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, farEvents*farPause+farPatience)
	defer cancel()
	streams, err := listenAll(ctx, s)
	if err != nil {
		return "", err
	}
	arrivals := make([]map[string]time.Time, len(streams))
	var listening sync.WaitGroup
	for agent, events := range streams {
		arrivals[agent] = make(map[string]time.Time)
		listening.Go(func() {
			for payload := range events {
				arrivals[agent][payload] = time.Now()
			}
		})
	}
	fired := make(map[string]time.Time)
	for i := 0; i < farEvents && err == nil; i++ {
		payload := padded(strconv.Itoa(i), 64)
		fired[payload] = time.Now()
		err = errors.Join(s.fire(ctx, payload), wait(ctx, farPause))
	}
	listening.Wait()
	var took []time.Duration
	for payload, begun := range fired {
		var longest time.Duration
		for _, at := range arrivals {
			if at[payload].IsZero() {
				longest = farPatience
			}
			longest = max(longest, at[payload].Sub(begun))
		}
		took = append(took, longest)
	}
	return waitText(percentile(took, 50)) + " / " + waitText(slices.Max(took)), err
}

// timeFarRotations counts the rotations that remove the old key from all agents in time, without a repetition.
func timeFarRotations(ctx context.Context, s system) (string, error) {
	return repeatRotation(ctx, func(ctx context.Context) (time.Duration, error) {
		begun := time.Now()
		err := s.rotate(ctx)
		return time.Since(begun), err
	})
}

// timeFarClientRotations is like timeFarRotations, for whole commands of a client that is as far away as a host.
func timeFarClientRotations(ctx context.Context, s system, r *router) (string, error) {
	usual := r.condition.Load()
	far := *usual
	far.isClientFar = true
	r.condition.Store(&far)
	defer r.condition.Store(usual)
	return repeatRotation(ctx, s.timeRotationCommands)
}

// repeatRotation returns the cell for farRotations calls of rotate.
func repeatRotation(ctx context.Context, rotate func(context.Context) (time.Duration, error)) (string, error) {
	var took []time.Duration
	for range farRotations {
		limited, cancel := context.WithTimeout(ctx, farPatience)
		if duration, err := rotate(limited); err == nil && limited.Err() == nil {
			took = append(took, duration)
		}
		cancel()
		if err := wait(ctx, farPause); err != nil {
			return "", err
		}
	}
	text := fmt.Sprintf("%d of %d", len(took), farRotations)
	if len(took) > 0 {
		text += ", " + waitText(percentile(took, 50))
	}
	return text, nil
}

// countFailures counts how often the agents have declared a member failed so far.
func countFailures(_ context.Context, s system) (string, error) {
	count := 0
	for agent := range s.size() {
		file, mark := s.failureLog(agent)
		log, err := os.ReadFile(file)
		if err != nil {
			return "", err
		}
		count += strings.Count(string(log), mark)
	}
	return strconv.Itoa(count), nil
}

// measureHealing splits the cluster several times. It measures the time from the end of each split until all agents
// see each other. A split counts only if the first agent has noticed it.
func measureHealing(ctx context.Context, s system, r *router) ([]string, error) {
	usual := r.condition.Load()
	split := *usual
	split.isSplit = true
	var took []time.Duration
	for _, length := range farSplits {
		r.condition.Store(&split)
		if err := wait(ctx, length); err != nil {
			return nil, err
		}
		alive, err := s.alive(ctx, 0)
		if err != nil {
			return nil, err
		}
		r.condition.Store(usual)
		begun := time.Now()
		limited, cancel := context.WithTimeout(ctx, farPatience)
		_ = awaitAll(limited, s) // the time shows a timeout
		cancel()
		if alive < s.size() {
			took = append(took, time.Since(begun))
		}
	}
	if len(took) == 0 {
		return []string{"split not noticed"}, ctx.Err()
	}
	text := waitText(percentile(took, 50)) + " / " + waitText(slices.Max(took))
	if len(took) < len(farSplits) {
		text += fmt.Sprintf(", %d of %d noticed", len(took), len(farSplits))
	}
	return []string{text}, ctx.Err()
}

func waitText(took time.Duration) string {
	if took >= farPatience {
		return fmt.Sprintf("over %.0f s", farPatience.Seconds())
	}
	return fmt.Sprintf("%.2f s", took.Seconds())
}
