// Package field tests real agents in network namespaces, with packet filters or routers between them. Each
// test covers one kind of difficult network.
//
// The tests need root, ip(8) and nft(8), and are skipped if namespaces cannot be created. They run in
// parallel, each in its own network, because they mostly wait for timers of the agents.
package field

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/firstkeeper"
	"github.com/secgossip/secgossip/internal/test/lab"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// program is the binary under test. skipReason is set if network namespaces are not available.
var (
	program    lab.Binary
	skipReason string
)

func TestMain(m *testing.M) {
	skipReason = lab.WhyNoNetworks(context.Background())
	if skipReason == "" {
		// Run all tests at once regardless of the CPU count, because they mostly wait.
		if err := flag.Set("test.parallel", "16"); err != nil {
			panic(err)
		}
	}
	os.Exit(program.Run(m))
}

// Timeouts for an agent to detect a change in the network. They allow for a busy machine.
const (
	// An agent checks a path when it is new, after an unanswered probe, and every 30 s. A check sends six
	// challenges, one per second.
	blockedWithin = 80 * time.Second
	// An agent retries a blocked path every 5 s.
	openWithin = 30 * time.Second
	// An agent checks its own addresses every 30 s.
	movedWithin = 60 * time.Second
)

const (
	// keeper is the name of the host that creates the cluster.
	keeper = "a"
	// operator is the client that calls all agents. It has its own home, because a client in a node's home
	// expects that node at 127.0.0.1, and here every host uses that address.
	operator = "operator"
)

// field is a test cluster in its own network.
type field struct {
	*testing.T
	*lab.Lab
	net           *lab.Network
	hosts         []*host
	firedPayloads []string // payloads that the handlers of all hosts must receive
}

// host is an agent and its network namespace.
type host struct {
	*lab.Node
	*lab.Namespace
	name string
}

// skipIfShort skips the test in short mode. `make full` runs it.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
}

// newField creates a network and the identities of the keeper, the operator and the other nodes.
func newField(t *testing.T, others ...string) *field {
	if skipReason != "" {
		missing.SkipPrivilegedf(t, "%v", skipReason)
	}
	t.Parallel()
	f := &field{T: t, Lab: program.ForTest(t, "field")}
	var err error
	f.net, err = lab.NewNetwork(t.Context())
	f.must(err)
	t.Cleanup(func() { f.check(f.net.Remove()) })
	t.Cleanup(func() { f.check(f.stopAgents()) })
	f.must(f.WriteProgram("tell.sh", fmt.Sprintf(recordScript, f.PathOf("output"))))
	f.Passphrase = firstkeeper.Create(t, "field", f.PathOf(keeper))
	f.must(f.IssueClient(t.Context(), keeper, operator, "admin"))
	for _, name := range others {
		f.must(f.IssueNode(t.Context(), keeper, name))
	}
	return f
}

// recordScript is a handler that appends the payload to the output file of its node.
const recordScript = `#!/bin/sh
payload=$(cat)
printf '%%s\n' "$payload" >> %s/"$SERF_SELF_NAME".txt
`

func (f *field) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *field) check(err error) {
	f.Helper()
	if err != nil {
		f.Error(err)
	}
}

// stopAgents stops all agents.
func (f *field) stopAgents() error {
	var nodes []*lab.Node
	for _, h := range f.hosts {
		nodes = append(nodes, h.Node)
	}
	return lab.StopAll(nodes)
}

// add adds a host with the given addresses to the network. It does not start an agent.
func (f *field) add(name string, addrs ...string) *host {
	var prefixes []netip.Prefix
	for _, addr := range addrs {
		prefixes = append(prefixes, netip.MustParsePrefix(addr))
	}
	space, err := f.net.Add(f.Context(), prefixes...)
	f.must(err)
	return &host{Namespace: space, name: name}
}

// gossipPort is the gossip port of all agents.
const gossipPort = 7946

// allAddresses is the default bind address of an agent.
const allAddresses = ":7946"

// gossipAddr returns the host's first address with gossipPort.
func (h *host) gossipAddr() string { return netip.AddrPortFrom(h.Addrs[0].Addr(), gossipPort).String() }

// start starts a host's agent.
func (f *field) start(h *host, bind string, flags ...string) *host {
	f.Helper()
	f.must(f.Handlers.Create(f.Output(h.name)))
	h.Node = &lab.Node{
		// RPC listens on the loopback interface of the host's namespace.
		Name: h.name, Gossip: bind, RPC: "127.0.0.1:7373", Prefix: h.Namespace.Prefix(),
		Flags: append([]string{
			"--event-handler", "user=" + f.Program("tell.sh"), "--handler-writable", f.Output(h.name),
		}, flags...),
	}
	f.hosts = append(f.hosts, h)
	f.must(f.Start(f.Context(), h.Node))
	return h
}

// ip runs ip(8) on a host, once for each line of arguments.
func (f *field) ip(h *host, lines ...string) {
	f.Helper()
	for _, line := range lines {
		_, err := h.Namespace.Run(f.Context(), append([]string{"ip"}, strings.Fields(line)...)...)
		f.must(err)
	}
}

// setSysctl sets a kernel parameter of a host, given as a path below /proc/sys.
func (f *field) setSysctl(h *host, parameter, value string) {
	f.Helper()
	_, err := h.Namespace.Run(f.Context(), "sh", "-c", "echo "+value+" >/proc/sys/"+parameter)
	f.must(err)
}

// filter adds a chain with nft rules to a host's packet filter. hook is "input" or "output".
func (f *field) filter(h *host, hook string, rules string) {
	f.Helper()
	f.must(h.Filter(f.Context(), fmt.Sprintf(
		"table inet field { chain %s { type filter hook %s priority 0; %s; }; }\n", hook, hook, rules)))
}

// await polls until complaint returns nil. It fails the test after a timeout or if an agent exits.
func (f *field) await(patience time.Duration, complaint func(ctx context.Context) error) {
	f.Helper()
	begun := time.Now()
	err := lab.AwaitFor(f.Context(), patience, func(ctx context.Context) error {
		for _, h := range f.hosts {
			if !h.IsRunning() {
				return lab.MarkFinal(fmt.Errorf("the agent of %s has ended", h.name))
			}
		}
		return complaint(ctx)
	})
	if err != nil {
		f.Fatalf("after %s: %v", time.Since(begun).Round(time.Second), err)
	}
}

// member is an entry in the output of `members --json`.
type member struct {
	Name, Status, Path string
	Addr               netip.Addr
	Port               uint16
}

// members returns the member list of a host's agent. It fails the test if a member has a loopback,
// unspecified or invalid address.
func (f *field) members(ctx context.Context, h *host) (map[string]member, error) {
	var list struct{ Members []member }
	if err := f.AskJSON(ctx, &list, operator, h.Node, "members"); err != nil {
		return nil, err
	}
	all := make(map[string]member)
	for _, m := range list.Members {
		if m.Addr.IsLoopback() || m.Addr.IsUnspecified() || !m.Addr.IsValid() || m.Port == 0 {
			f.Errorf("as %s sees it %s is at %s, port %d", h.name, m.Name, m.Addr, m.Port)
		}
		all[m.Name] = m
	}
	return all, nil
}

// awaitAlive waits until every host lists all hosts as alive.
func (f *field) awaitAlive() {
	f.Helper()
	f.await(lab.Patience, func(ctx context.Context) error {
		for _, h := range f.hosts {
			members, err := f.members(ctx, h)
			if err != nil {
				return err
			}
			for _, other := range f.hosts {
				if got := members[other.name].Status; got != "alive" {
					return fmt.Errorf("as %s sees it %s is %q, want alive", h.name, other.name, got)
				}
			}
		}
		return nil
	})
}

// awaitPaths waits until a host reports the wanted path to each other member.
func (f *field) awaitPaths(h *host, want map[string]string) {
	f.Helper()
	f.await(lab.Patience, func(ctx context.Context) error {
		members, err := f.members(ctx, h)
		if err != nil {
			return err
		}
		got := make(map[string]string)
		for name, m := range members {
			if name != h.name {
				got[name] = m.Path
			}
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("paths from %s: got %v, want %v", h.name, got, want)
		}
		return nil
	})
}

// checkEventsArrive fires an event at each given host, or at all hosts if none is given. It waits until the
// handlers of all hosts have run exactly once for each event.
func (f *field) checkEventsArrive(when string, at ...*host) {
	f.Helper()
	if len(at) == 0 {
		at = f.hosts
	}
	for _, h := range at {
		f.fire(h, when+" from "+h.name)
	}
	f.awaitHandlers()
}

func (f *field) fire(at *host, payload string) {
	f.Helper()
	_, err := f.Ask(f.Context(), operator, at.Node, "event", "--no-wait", "story", payload)
	f.must(err)
	f.firedPayloads = append(f.firedPayloads, payload)
}

func (f *field) awaitHandlers() {
	f.Helper()
	want := slices.Sorted(slices.Values(f.firedPayloads))
	f.await(lab.Patience, func(context.Context) error {
		for _, h := range f.hosts {
			got, err := lab.ReadLines(f.Output(h.name))
			if err != nil {
				return err
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				return fmt.Errorf("handlers of %s have run for %q, want %q", h.name, got, want)
			}
		}
		return nil
	})
}

// log returns the log lines of a host's agent.
func (f *field) log(h *host) []string {
	lines, err := lab.ReadLines(f.Log(h.name))
	f.check(err)
	return lines
}

// countLogLines returns the number of lines in a host's log that contain all the words.
func (f *field) countLogLines(h *host, words ...string) (n int) {
	for _, line := range f.log(h) {
		if !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, word) }) {
			n++
		}
	}
	return n
}

// awaitLogged waits until a host has logged text for each node in about.
func (f *field) awaitLogged(patience time.Duration, h *host, text string, about ...string) {
	f.Helper()
	f.await(patience, func(context.Context) error {
		var missing []error
		for _, name := range about {
			if f.countLogLines(h, text, "node="+name) == 0 {
				missing = append(missing, fmt.Errorf("%s has not logged that %s: node=%s", h.name, text, name))
			}
		}
		return errors.Join(missing...)
	})
}

// Log messages about the state of a path.
const (
	blockedMessage   = `level=WARN msg="udp to a host is blocked; falling back to tcp"`
	recoveredMessage = `level=INFO msg="udp to a host works again"`
)

// checkPathLogs checks that blockedMessage and recoveredMessage were logged once for each pair of source and
// destination, and never for other pairs.
func (f *field) checkPathLogs(pairs ...[2]string) {
	f.Helper()
	for _, h := range f.hosts {
		for _, other := range f.hosts {
			want := 0
			if slices.Contains(pairs, [2]string{h.name, other.name}) {
				want = 1
			}
			for _, text := range []string{blockedMessage, recoveredMessage} {
				if got := f.countLogLines(h, text, "node="+other.name); got != want {
					f.Errorf("%s has logged %d times, want %d: %s node=%s", h.name, got, want, text, other.name)
				}
			}
		}
	}
}

// checkNoMemberFailed checks that no host has ever marked a member as failed.
func (f *field) checkNoMemberFailed() {
	f.Helper()
	for _, h := range f.hosts {
		if n := f.countLogLines(h, "event=member-failed"); n != 0 {
			f.Errorf("%s has counted members as failed, %d times", h.name, n)
		}
	}
}
