package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

const (
	farPatience  = 30 * time.Second // limits each wait for an event, a rotation or the healing
	farWarmUp    = time.Minute      // between the start of a condition and its first measurement
	farIdleTime  = 2 * time.Minute  // during which the router counts idle traffic
	farPause     = 2 * time.Second  // between two events or rotations
	farSplit     = 2 * time.Minute  // long enough for the failure detector of Serf's profile wan
	farEvents    = 30
	farRotations = 5
)

var conditions = []condition{
	{name: "no loss"}, {name: "5 % loss", loss: 0.05}, {name: "20 % loss", loss: 0.2},
	{name: "UDP blocked", isUDPBlocked: true}, {name: "one slow host", hasSlowHost: true},
}

// farRows names the results of measureCondition, in their order.
var farRows = []string{
	"idle traffic of a host", "event, median / maximum", "rotations that succeed, median", "false failures", "healing",
}

// measureInternet runs this program again in an empty network namespace, where it calls compareFarClusters. So the
// routers leave the network of this machine unchanged. The programs are secgossip, Serf and an optional former commit.
func measureInternet(ctx context.Context, programs []*program) error {
	if reason := lab.WhyNoNetworks(ctx); reason != "" {
		fmt.Printf("Skipped the part internet: %s\n\n", reason)
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	command := exec.CommandContext(ctx, "unshare", "--net", self, "-bin", programs[0].bin, "-far-serf", programs[1].bin)
	if len(programs) > 2 {
		command.Args = append(command.Args, "-former", programs[2].name, "-far-former", programs[2].bin)
	}
	command.Stdout, command.Stderr = os.Stdout, os.Stderr
	command.Cancel = func() error { return command.Process.Signal(os.Interrupt) } // so that it removes its hosts
	return command.Run()
}

// compareFarClusters measures one cluster for each condition and program, all at the same time, and prints a table.
func compareFarClusters(ctx context.Context, builds []*program, serfBin string) error {
	if addresses, err := net.InterfaceAddrs(); err != nil || len(addresses) > 0 {
		return errors.Join(err, errors.New("-far-serf needs an empty network namespace: use -parts internet"))
	}
	serfWith := func(profile string) *program {
		return &program{name: "Serf, " + profile, start: func(want setup) (system, error) {
			want.serfProfile = profile
			return startSerf(ctx, serfBin, filepath.Join(filepath.Dir(serfBin), strconv.Itoa(want.router.subnet)), want)
		}}
	}
	programs := append(builds, serfWith("lan"), serfWith("wan"))
	results := make([][]string, len(conditions)*len(programs))
	problems := make([]error, len(results))
	var running sync.WaitGroup
	for i := range results {
		running.Go(func() {
			p, c := programs[i%len(programs)], conditions[i/len(programs)]
			if results[i], problems[i] = runFarCluster(ctx, p, c, i); problems[i] != nil {
				fmt.Fprintf(os.Stderr, "  %s, %s: %v\n", p.name, c.name, problems[i])
			}
		})
	}
	running.Wait()
	var all table
	header := []string{"measured", "condition"}
	for _, p := range programs {
		header = append(header, p.name)
	}
	all.addRow(header...)
	for row, what := range farRows {
		for i, c := range conditions {
			cells := []string{what, c.name}
			for _, result := range results[i*len(programs):][:len(programs)] {
				cell := "not measured"
				if row < len(result) {
					cell = result[row]
				}
				cells = append(cells, cell)
			}
			all.addRow(cells...)
		}
	}
	all.print(os.Stdout)
	return errors.Join(problems...)
}

// runFarCluster starts a cluster on links without faults, measures it under one condition, and stops it.
func runFarCluster(ctx context.Context, p *program, c condition, subnet int) (_ []string, err error) {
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
	return measureCondition(ctx, s, r, c)
}

// measureCondition returns one cell for each of farRows. After an error, it returns the cells so far.
func measureCondition(ctx context.Context, s system, r *router, c condition) (cells []string, err error) {
	r.condition.Store(&c)
	if c.hasSlowHost {
		defer slowDown(ctx, processTree(s.pid(farHosts-1)))()
	}
	if err := wait(ctx, farWarmUp); err != nil {
		return nil, err
	}
	events := func(ctx context.Context, s system) (string, error) {
		if c.hasSlowHost {
			s = otherHosts{s}
		}
		return timeFarEvents(ctx, s)
	}
	idle := func(ctx context.Context, _ system) (string, error) { return countIdleBytes(ctx, r) }
	heal := func(ctx context.Context, s system) (string, error) { return timeHealing(ctx, s, r) }
	for _, measure := range []func(context.Context, system) (string, error){
		idle, events, timeFarRotations, countFailures, heal,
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
	var took []time.Duration
	for range farRotations {
		limited, cancel := context.WithTimeout(ctx, farPatience)
		if begun := time.Now(); s.rotate(limited) == nil && limited.Err() == nil {
			took = append(took, time.Since(begun))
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

// timeHealing splits the cluster, and measures the time from the end of the split until all agents see each other.
func timeHealing(ctx context.Context, s system, r *router) (string, error) {
	before, err := countFailures(ctx, s)
	usual := r.condition.Load()
	split := *usual
	split.isSplit = true
	r.condition.Store(&split)
	if err := errors.Join(err, wait(ctx, farSplit)); err != nil {
		return "", err
	}
	if after, err := countFailures(ctx, s); err != nil || after == before {
		return "split not noticed", err
	}
	r.condition.Store(usual)
	begun := time.Now()
	limited, cancel := context.WithTimeout(ctx, farPatience)
	defer cancel()
	_ = awaitAll(limited, s) // the time shows a timeout
	return waitText(time.Since(begun)), ctx.Err()
}

func waitText(took time.Duration) string {
	if took >= farPatience {
		return fmt.Sprintf("over %.0f s", farPatience.Seconds())
	}
	return fmt.Sprintf("%.2f s", took.Seconds())
}
