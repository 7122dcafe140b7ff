package crashes

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/test/lab"
)

var (
	releases  = flag.Int("releases", 12, "number of releases that TestDeploysReachEveryRealAgent sets")
	keeperOff = flag.Duration("keeper-off", time.Second, "how long the only keeper is off in that test")
)

// deployScript logs the start and the end of each run. It fails while the file NODE.fails has content.
const deployScript = `#!/bin/sh
read -r release
echo "start $release" >> %[1]s
[ ! -s %[1]s.fails ] || exit 1
echo "done $release" >> %[1]s
`

// deployHost is an agent in its own network namespace.
type deployHost struct {
	*lab.Node
	space    *lab.Namespace
	isCutOff bool
}

// deployCluster repeats the steps of the virtual-time test, but with six real agents. The first host is the only
// keeper.
type deployCluster struct {
	*testing.T
	*lab.Lab
	rng             *rand.Rand
	network         *lab.Network
	account         lab.Account
	hosts           []*deployHost
	enrolledCount   int
	acceptedRelease int // the latest release that set has accepted
}

// TestDeploysReachEveryRealAgent runs longer with: -run DeploysReach -v -timeout 0 -releases 200 -keeper-off 10m
func TestDeploysReachEveryRealAgent(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	if why := lab.WhyNoNetworks(t.Context()); why != "" {
		t.Skip(why)
	}
	c := &deployCluster{T: t, Lab: program.ForTest(t, "deploys"), rng: rand.New(rand.NewPCG(*seed, 0))}
	var err error
	c.network, err = lab.NewNetwork(t.Context())
	c.must(err)
	t.Cleanup(func() { c.network.Remove() })
	c.account, err = lab.HandlerAccount()
	c.must(err)
	c.must(c.Init(t.Context(), "deploys", "web-1"))
	c.must(c.IssueClient(t.Context(), "web-1", "ci", "event:deploy"))
	for range 6 {
		c.hosts = append(c.hosts, c.enroll())
	}
	for tries := 0; c.acceptedRelease < *releases/2 && tries < 20**releases; tries++ {
		c.step()
	}
	c.stopKeeper()
	for tries := 0; c.acceptedRelease < *releases && tries < 20**releases; tries++ {
		c.step()
	}
	c.checkEnd()
}

func (c *deployCluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// enroll starts a new host, which gets its handler in a later step.
func (c *deployCluster) enroll() *deployHost {
	c.enrolledCount++
	name, addr := fmt.Sprint("web-", c.enrolledCount), netip.AddrFrom4([4]byte{203, 0, 113, byte(c.enrolledCount)})
	space, err := c.network.Add(c.Context(), netip.PrefixFrom(addr, 24))
	c.must(err)
	h := &deployHost{space: space, Node: &lab.Node{
		Name: name, Gossip: addr.String() + ":7946", RPC: "127.0.0.1:7373", Prefix: space.Prefix(),
		Flags: []string{"--profile", "local", "--retry-interval", "1s"},
	}}
	if c.enrolledCount > 1 {
		c.must(c.IssueNode(c.Context(), "web-1", name))
		h.Flags = append(h.Flags, "--retry-join", "203.0.113.1")
	}
	c.must(errors.Join(c.account.Create(c.Output(name)), c.account.Create(c.Output(name)+".fails")))
	c.must(c.WriteProgram(name+".sh", fmt.Sprintf(deployScript, c.Output(name))))
	c.must(c.Start(c.Context(), h.Node))
	return h
}

func (c *deployCluster) step() {
	i := c.rng.IntN(len(c.hosts))
	h := c.hosts[i]
	switch action := c.rng.IntN(20); {
	case !h.IsRunning():
		c.must(c.Start(c.Context(), h.Node))
	case h.isCutOff && action < 10:
		c.setCutOff(h, false)
	case action < 11:
		c.setRelease(h)
	case action == 11:
		c.must(h.Stop())
	case action == 12:
		c.must(h.Kill())
	case action == 13:
		c.setCutOff(h, true)
	case action == 14 && i > 0:
		c.restore(h)
	case action == 15 && i > 0 && c.enrolledCount < 250:
		c.must(h.Kill())
		c.checkRuns(h)
		c.hosts[i] = c.enroll()
	default:
		c.setHandler(h, c.rng.IntN(3) == 0)
	}
}

// setRelease calls set through a host with the next release, and returns the exit code.
func (c *deployCluster) setRelease(at *deployHost) int {
	c.acceptedRelease++
	_, err := c.Ask(c.Context(), "ci", at.Node, "set", "deploy", strconv.Itoa(c.acceptedRelease))
	refusal, isRefused := errors.AsType[*lab.CommandError](err)
	switch {
	case err == nil:
		return 0
	case isRefused && refusal.Code == 1 && strings.Contains(refusal.Stderr, "nothing was changed"):
		c.acceptedRelease--
		return 1
	}
	c.Fatalf("release %d through %s: got %v, want success or that nothing was changed", c.acceptedRelease, at.Name, err)
	return -1
}

func (c *deployCluster) setCutOff(h *deployHost, isCutOff bool) {
	if h.isCutOff = isCutOff; isCutOff {
		c.must(h.space.Filter(c.Context(), dropPackets))
	} else {
		c.must(h.space.Unfilter(c.Context()))
	}
}

// setHandler gives a host its handler by a reload, and decides whether its runs fail.
func (c *deployCluster) setHandler(h *deployHost, fails bool) {
	content := ""
	if fails {
		content = "yes"
	}
	c.must(os.WriteFile(c.Output(h.Name)+".fails", []byte(content), 0))
	settings := fmt.Sprintf("handlers:\n- {on: 'set:deploy', run: %s, writable: [%s]}\n", c.Program(h.Name+".sh"), c.Output(h.Name))
	c.must(os.WriteFile(home.Home(c.PathOf(h.Name)).Config(), []byte(settings), 0o600))
	_, err := c.Ask(c.Context(), "web-1", h.Node, "reload")
	c.must(err)
}

// restore makes a backup of a host, deletes its home and restores the backup.
func (c *deployCluster) restore(h *deployHost) {
	file := c.PathOf(fmt.Sprint(h.Name, "-", c.rng.Uint64(), ".backup"))
	run := func(command string) {
		_, err := c.Lab.Run(c.Context(), lab.Command{
			Args: []string{"--home", c.PathOf(h.Name), command, file, "--passphrase-file", "-"}, Stdin: "a passphrase for this test only\n",
		})
		c.must(err)
	}
	run("backup")
	c.must(h.Kill())
	c.checkRuns(h)
	c.must(errors.Join(os.RemoveAll(c.PathOf(h.Name)), os.Truncate(c.Output(h.Name), 0)))
	run("restore")
	c.must(c.Start(c.Context(), h.Node))
}

// stopKeeper checks that set changes nothing while the only keeper is off.
func (c *deployCluster) stopKeeper() {
	c.must(c.hosts[0].Kill())
	pause := time.NewTicker(max(*keeperOff/10, time.Millisecond))
	defer pause.Stop()
	for range 10 {
		if h := c.hosts[1+c.rng.IntN(5)]; h.IsRunning() && !h.isCutOff && c.setRelease(h) != 1 {
			c.Fatalf("%s accepted a release while the only keeper is off", h.Name)
		}
		<-pause.C
	}
}

// checkRuns checks that a host never went back to an earlier release, and ran a completed release again only after an
// interrupted run. It returns the release of the latest completed run.
func (c *deployCluster) checkRuns(h *deployHost) (completed int) {
	lines, err := lab.ReadLines(c.Output(h.Name))
	c.must(err)
	started, completions := 0, 0
	for _, line := range lines {
		kind, text, _ := strings.Cut(line, " ")
		release, err := strconv.Atoi(text)
		c.must(err)
		if kind == "done" && release == completed {
			completions++
		} else if kind == "done" {
			completed, completions = release, 1
		}
		// A kill between the end of the script and the record of the agent interrupts a run, too.
		if release < started || release > c.acceptedRelease || completions > 2 {
			c.Fatalf("%s ran %q, want each release at most twice and in ascending order up to %d", h.Name, lines, c.acceptedRelease)
		}
		started = release
	}
	return completed
}

// checkEnd repairs all hosts, and waits until each has completed the latest release.
func (c *deployCluster) checkEnd() {
	for _, h := range c.hosts {
		c.setCutOff(h, false)
		if !h.IsRunning() {
			c.must(c.Start(c.Context(), h.Node))
		}
		c.setHandler(h, false)
	}
	c.must(lab.AwaitFor(c.Context(), 4*time.Minute, func(context.Context) error {
		if i := slices.IndexFunc(c.hosts, func(h *deployHost) bool { return c.checkRuns(h) != c.acceptedRelease }); i >= 0 {
			return fmt.Errorf("%s completed release %d last, want %d", c.hosts[i].Name, c.checkRuns(c.hosts[i]), c.acceptedRelease)
		}
		return nil
	}))
	c.Logf("%d releases, %d hosts", c.acceptedRelease, c.enrolledCount)
}
