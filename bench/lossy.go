package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

const (
	// laptopHosts is the size of the cluster. Its first two hosts are keepers, as after `init`.
	laptopHosts = 3
	laptopHome  = "laptop"

	laptopRoundTrip = 250 * time.Millisecond

	// maxLanes limits the simultaneous runs of a command. All commands together must stay below the 16 streams that an
	// agent allows one client.
	maxLanes = 3
)

// laptopLink is a link between the laptop and its hosts, with the size of its series.
type laptopLink struct {
	condition
	runs, lanes int
}

// laptopLinks lists the measured links. The clean link shows what the remedies for loss cost.
var laptopLinks = []laptopLink{
	{condition{name: "no loss", clientRoundTrip: laptopRoundTrip}, 15, 1},
	{condition{name: "20 % loss", clientRoundTrip: laptopRoundTrip, loss: 0.2}, 200, maxLanes},
}

// laptopLab holds a cluster for each build and an sshd, each behind a router of its own.
type laptopLab struct {
	routers  []*router
	clusters []*secgossip
	ssh      *sshHosts
}

// compareOnLossyLink times the commands of a far laptop and of ssh side by side, and prints a table for each link.
// After an interrupt, the last table has the commands so far.
func compareOnLossyLink(ctx context.Context, builds []*program) (err error) {
	if why := whyNoSSH(); why != "" {
		fmt.Printf("Skipped the part lossy: %s\n\n", why)
		return nil
	}
	l := new(laptopLab)
	defer func() { err = errors.Join(err, l.stop()) }()
	if err := l.start(ctx, builds); err != nil {
		return err
	}
	for _, link := range laptopLinks {
		fmt.Fprintln(os.Stderr, "measuring with", link.name)
		for _, r := range l.routers {
			r.condition.Store(&link.condition)
		}
		all := []*series{{name: "ssh", runs: link.runs, lanes: 2 * link.lanes,
			command: func(ctx context.Context, _, _ int) *exec.Cmd { return l.ssh.ssh(ctx, false) }}}
		for i, s := range l.clusters {
			all = append(all, listLaptopSeries(s, builds[i].name, link)...)
		}
		timeSeries(ctx, all)
		fmt.Printf("A round trip of %v, with %s:\n\n", link.clientRoundTrip, link.name)
		tabulateSeries(all).print(os.Stdout)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

// listLaptopSeries returns the commands of one build. Each lane has its own names, because events and values of one
// name must not overtake each other. Rotations run one at a time, so they run less often.
func listLaptopSeries(s *secgossip, build string, link laptopLink) []*series {
	agents := fmt.Sprintf("%s@%s,%s@%s", s.nodes[0].Name, s.nodes[0].RPC, s.nodes[1].Name, s.nodes[1].RPC)
	newSeries := func(name string, runs, lanes int, format string) *series {
		command := func(ctx context.Context, lane, run int) *exec.Cmd {
			line := strings.NewReplacer("LANE", fmt.Sprint(lane), "RUN", fmt.Sprint(runs, "-", run)).Replace(format)
			args := append([]string{"--home", s.PathOf(laptopHome), "--rpc-addr", agents}, strings.Fields(line)...)
			return exec.CommandContext(ctx, s.Bin, args...)
		}
		return &series{name: "`" + name + "`", build: build, runs: runs, lanes: lanes, command: command}
	}
	return []*series{
		newSeries("event", link.runs, link.lanes, "event lane-LANE RUN"),
		newSeries("query", link.runs, link.lanes, "query bench RUN"),
		newSeries("set", link.runs, link.lanes, "set value-LANE RUN"),
		newSeries("status", link.runs, link.lanes, "status"),
		newSeries("keys rotate", link.runs/5, 1, "keys rotate"),
	}
}

func (l *laptopLab) start(ctx context.Context, builds []*program) error {
	if err := runTool(ctx, ".", "ip", "link", "set", "lo", "up"); err != nil { // for the choice of sshd's port
		return err
	}
	for _, build := range builds {
		fmt.Fprintf(os.Stderr, "starting %d agents of %s\n", laptopHosts, build.name)
		if err := l.addCluster(ctx, build); err != nil {
			return fmt.Errorf("%s: %w", build.name, err)
		}
	}
	r, err := l.addRouter(ctx)
	if err != nil {
		return err
	}
	server := sshSetup{count: 1, user: "bench", prefix: r.hosts[0].Prefix(), address: r.address(0).String()}
	hosts, err := startSSHHosts(ctx, server)
	if err != nil {
		return err
	}
	l.ssh = hosts
	return nil
}

func (l *laptopLab) addRouter(ctx context.Context) (*router, error) {
	r, err := startRouter(ctx, len(l.routers))
	if err != nil {
		return nil, err
	}
	l.routers = append(l.routers, r)
	r.condition.Store(&condition{clientRoundTrip: nearRoundTrip})
	return r, r.useCubic(ctx)
}

func (l *laptopLab) addCluster(ctx context.Context, build *program) error {
	r, err := l.addRouter(ctx)
	if err != nil {
		return err
	}
	filter := "query:bench"
	for lane := range maxLanes {
		filter += fmt.Sprintf(",user:lane-%d,set:value-%d", lane, lane)
	}
	started, err := build.start(setup{
		agents: laptopHosts, hasTwoKeepers: true, router: r, handlers: true, filter: filter, scriptEnd: "echo ok\n",
	})
	if err != nil {
		return err
	}
	s := started.(*secgossip)
	l.clusters = append(l.clusters, s)
	if err := awaitAll(ctx, s); err != nil {
		return err
	}
	s.closeClients()
	return s.IssueClient(ctx, s.nodes[0].Name, laptopHome, "admin")
}

func (l *laptopLab) stop() (err error) {
	for _, s := range l.clusters {
		err = errors.Join(err, s.stop())
	}
	if l.ssh != nil {
		err = errors.Join(err, l.ssh.stop())
	}
	for _, r := range l.routers {
		err = errors.Join(err, r.stop())
	}
	return err
}
