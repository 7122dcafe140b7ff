// Command bench compares secgossip and Serf on this machine and prints one table. It measures the two in
// turn, both with encryption.
//
//	cd bench && go run . -bin ../bin/secgossip
//	cd bench && go run . -bin ../bin/secgossip -parts kills,seal
//
// It is a separate module, so that Serf's dependencies stay out of the product's go.sum.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// system is a running cluster of secgossip or Serf.
type system interface {
	// size returns the number of agents.
	size() int
	// timeStartup starts and stops an additional agent, and returns the time until that agent answered a
	// call.
	timeStartup(ctx context.Context) (time.Duration, error)
	// pid returns the ID of an agent's main process.
	pid(agent int) int
	// listen returns a channel with the payloads of the events that an agent receives. The channel is closed
	// when ctx ends.
	listen(ctx context.Context, agent int) (<-chan string, error)
	// fire fires an event at the first agent. It returns errBusy if the agent refuses the event.
	fire(ctx context.Context, payload string) error
	// rotate installs and activates a new key on all agents, and removes the old key.
	rotate(ctx context.Context) error
	// alive returns the number of members that an agent lists as neither failed nor left.
	alive(ctx context.Context, agent int) (int, error)
	// closeClients closes the client connections, which would keep the agents busy. The next call reconnects.
	closeClients()
	// kill kills an agent, like a power cut. revive starts it again.
	kill(agent int) error
	revive(ctx context.Context, agent int) error
	// command returns a command-line invocation that calls the first agent. If hasAddress is false, a secgossip command
	// finds the agent's address in the settings. Serf's commands always get the address.
	command(ctx context.Context, hasAddress bool, args ...string) *exec.Cmd
	// outputFile returns the file to which an agent's handler writes one line per payload.
	outputFile(agent int) string
	// stop stops all agents.
	stop() error
}

// setup describes a cluster to start.
type setup struct {
	agents   int
	handlers bool // whether each agent has a handler for the benchmark's events

	life time.Duration // lifetime of each event, if the system has one; 0 for the default
}

// noteScript returns the handler for both systems, which appends its payload to a file. It uses only shell
// builtins, so it starts no second process.
func noteScript(to string) string {
	return "#!/bin/sh\nread -r payload\necho \"$payload\" >>" + to + "\n"
}

// A part is a group of measurements that the flag -parts can select.
type part struct {
	name     string
	clusters []cluster
}

// A cluster holds a setup and the measurements that run on it in order, for each system in turn.
type cluster struct {
	setup
	measurements []measurement
}

var parts = []part{
	{"basics", []cluster{{setup{agents: 3}, basics}}},
	{"day", []cluster{{setup{agents: 3, life: dayLife}, []measurement{{"the events of a day", measureDay}}}}},
	{"commands", []cluster{{setup{agents: 3}, []measurement{{"start", measureStart}, {"commands", measureCommands}}}}},
	{"stored", []cluster{{setup{agents: 1, life: dayLife}, []measurement{{"start with stored events", measureStoredEvents}}}}},
	{"handlers", []cluster{
		{setup{agents: 3, handlers: true}, []measurement{{"events to handlers", measureHandlers}}},
		{setup{agents: 30, handlers: true}, []measurement{{"events to handlers", measureHandlers}}},
	}},
	{"rate", []cluster{{setup{agents: 3}, []measurement{
		{"one event at a time", measureRate(1)},
		{"64 events at a time", measureRate(64)},
	}}}},
	{"killed", []cluster{{setup{agents: 3, handlers: true}, []measurement{{"killed under load", measureKilled}}}}},
	{"kills", []cluster{{setup{agents: 10}, []measurement{{"kill -9", measureKills}}}}},
	{"seal", nil}, // needs no agents; see measureSealing
}

func partNames() (names []string) {
	for _, p := range parts {
		names = append(names, p.name)
	}
	return names
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	bin := flag.String("bin", "", "the program secgossip, built")
	chosen := flag.String("parts", strings.Join(partNames(), ","), "what is measured")
	systems := flag.String("systems", "secgossip,serf", "of which systems")
	flag.Parse()
	if err := run(ctx, *bin, strings.Split(*chosen, ","), strings.Split(*systems, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, bin string, chosen, systems []string) (err error) {
	if bin == "" {
		return errors.New("-bin is missing: build secgossip first, with `make build`")
	}
	for _, name := range chosen {
		if !slices.Contains(partNames(), name) {
			return fmt.Errorf("-parts: there is no %q; there are %s", name, strings.Join(partNames(), ", "))
		}
	}
	if bin, err = filepath.Abs(bin); err != nil {
		return err
	}
	folder, err := os.MkdirTemp("", "secgossip-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	serf := filepath.Join(folder, "serf")
	if !slices.Contains(systems, "serf") {
		// Serf is not measured, so skip its build.
	} else if out, err := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags", "-s -w", "-o", serf, "github.com/hashicorp/serf/cmd/serf").CombinedOutput(); err != nil {
		return fmt.Errorf("building serf: %w: %s", err, out)
	}
	before := load()
	if busy, err := strconv.ParseFloat(strings.Fields(before)[0], 64); err == nil && busy > busyLoad*float64(runtime.NumCPU()) {
		fmt.Fprintf(os.Stderr, "warning: this machine is busy (load %s): times and rates say little, processor time still does\n", before)
	}
	ours, theirs := measureSize(bin), measureSize(serf)
	for _, p := range parts {
		if !slices.Contains(chosen, p.name) {
			continue
		}
		for i, c := range p.clusters {
			for name, side := range map[string]struct {
				figures *[]figure
				start   func() (system, error)
			}{
				"secgossip": {&ours, func() (system, error) { return startSecgossip(ctx, bin, c.setup) }},
				"serf": {&theirs, func() (system, error) {
					return startSerf(ctx, serf, filepath.Join(folder, fmt.Sprintf("%s-%d", p.name, i)), c.setup)
				}},
			} {
				if !slices.Contains(systems, name) {
					continue
				}
				fmt.Fprintf(os.Stderr, "measuring %d agents of %s\n", c.agents, name)
				figures, err := measure(ctx, side.start, c.measurements)
				if err != nil {
					return fmt.Errorf("%s: %w", name, err)
				}
				*side.figures = append(*side.figures, figures...)
			}
		}
		if p.name == "seal" {
			fmt.Fprintln(os.Stderr, "measuring sealing")
			if err := measureSealing(ctx, &ours, &theirs); err != nil {
				return err
			}
		}
	}
	fmt.Printf("%s; load before %s, after %s\n\n", hardware(), before, load())
	printTable(os.Stdout, ours, theirs)
	return nil
}

// busyLoad is the load per processor above which other processes distort the results.
const busyLoad = 0.25

// hardware describes the processors and the kernel of this machine.
func hardware() string {
	model, release := "unknown processors", "unknown"
	if text, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range strings.Lines(string(text)) {
			if name, value, _ := strings.Cut(line, ":"); strings.TrimSpace(name) == "model name" {
				model = strings.TrimSpace(value)
			}
		}
	}
	if text, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		release = strings.TrimSpace(string(text))
	}
	return fmt.Sprintf("%d cores of %s, Linux %s", runtime.NumCPU(), model, release)
}

// load returns the load averages of the last 1, 5 and 15 minutes.
func load() string {
	text, err := os.ReadFile("/proc/loadavg")
	if fields := strings.Fields(string(text)); err == nil && len(fields) >= 3 {
		return strings.Join(fields[:3], " ")
	}
	return "unknown"
}

func measure(ctx context.Context, start func() (system, error), measurements []measurement) (figures []figure, err error) {
	s, err := start()
	if err != nil {
		return nil, err
	}
	defer func() {
		if stopErr := s.stop(); err == nil {
			err = stopErr
		}
	}()
	if err := awaitAll(ctx, s); err != nil {
		return nil, err
	}
	for _, m := range measurements {
		fmt.Fprintf(os.Stderr, "  %s\n", m.what)
		more, err := m.measure(ctx, s)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", m.what, err)
		}
		figures = append(figures, more...)
	}
	return figures, nil
}

// awaitAll waits until every agent lists all agents as alive.
func awaitAll(ctx context.Context, s system) error {
	return eventually(ctx, func(ctx context.Context) error {
		for agent := range s.size() {
			if n, err := s.alive(ctx, agent); err != nil || n != s.size() {
				return fmt.Errorf("agent %d sees %d of %d (%w)", agent, n, s.size(), err)
			}
		}
		return nil
	})
}

// eventually polls check until it returns nil, for at most a minute.
func eventually(ctx context.Context, check func(context.Context) error) error {
	return lab.AwaitFor(ctx, time.Minute, check)
}
