package siege

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/home"
	"github.com/secgossip/secgossip/internal/test/lab"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

var (
	watchedMembers = flag.Int("members", 200, "how many members the cluster has whose agent is watched")
	watchedTurns   = flag.Int("turns", 4, "how often each way of watching has its turn")
)

const (
	turnTime    = 15 * time.Second
	batchesEach = time.Second / 10 // ten events per batch, so a hundred events per second
	joinersEach = 4
)

// BenchmarkWatched compares the CPU usage of an agent without observers, with `secgossip top`, and with an
// open page of `secgossip ui`. All other members run in this process and receive a hundred events per second.
func BenchmarkWatched(b *testing.B) {
	for range b.N {
		watchAgent(b)
	}
}

func watchAgent(b *testing.B) {
	c := newCluster(b, 1)
	c.startAll()
	target := c.nodes[0]
	c.joinNodes(target, *watchedMembers-1)

	operator, err := client.Open(c.PathOf(keeper), target.RPC)
	c.must(err)
	defer operator.Close()
	ctx, cancel := context.WithCancel(b.Context())
	var firing sync.WaitGroup
	defer firing.Wait()
	defer cancel()
	firing.Go(func() {
		for tick := time.Tick(batchesEach); ctx.Err() == nil; <-tick {
			for _, fired := range operator.FireAll(ctx, rpcauth.EventRequest{Name: "x", Payloads: make([][]byte, 10)}) {
				if fired.Err != nil && ctx.Err() == nil {
					b.Errorf("an event was refused: %v", fired.Err)
				}
			}
		}
	})

	ways := []struct {
		name  string
		start func(context.Context, *lab.Node) (wait func())
	}{
		{"alone", func(context.Context, *lab.Node) func() { return func() {} }},
		{"top", c.showTop},
		{"page", c.showPage},
	}
	cores := make([]float64, len(ways))
	for range *watchedTurns {
		for i, way := range ways {
			ctx, cancel := context.WithCancel(b.Context())
			wait := way.start(ctx, target)
			time.Sleep(time.Second) // exclude the startup of the observer
			w := c.watch(target)
			time.Sleep(turnTime)
			cost := w.end()
			cancel()
			wait()
			b.Logf("%s: %s", way.name, cost)
			cores[i] += cost.cores / float64(*watchedTurns)
		}
	}
	b.ReportMetric(cores[0], "cores-alone")
	for i, way := range ways[1:] {
		b.ReportMetric(cores[i+1]/cores[0], way.name+"-times-alone")
	}
}

// joinNodes joins size in-process nodes to an agent, and waits until the agent lists them all.
func (c *cluster) joinNodes(target *lab.Node, size int) {
	c.b.Helper()
	names := make(chan string)
	var joining sync.WaitGroup
	for range joinersEach {
		joining.Go(func() {
			for name := range names {
				if err := c.joinAsNode(target, name); err != nil {
					c.b.Errorf("%s: %v", name, err)
				}
			}
		})
	}
	for i := range size {
		names <- fmt.Sprintf("crowd-%d", i+1)
	}
	close(names)
	joining.Wait()
	c.must(lab.AwaitFor(c.b.Context(), 10*time.Minute, func(ctx context.Context) error {
		alive := 0
		members, err := c.Members(ctx, keeper, target)
		for _, m := range members {
			if m.Status == "alive" {
				alive++
			}
		}
		if err == nil && alive != size+1 {
			err = fmt.Errorf("%s sees %d of %d members", target.Name, alive, size+1)
		}
		return err
	}))
}

// joinAsNode creates a home and runs its node in this process until the benchmark ends.
func (c *cluster) joinAsNode(target *lab.Node, name string) error {
	ctx := c.b.Context()
	if err := c.IssueNode(ctx, keeper, name); err != nil {
		return err
	}
	self, err := home.Home(c.PathOf(name)).LoadNode(home.Unlock{})
	if err != nil {
		return err
	}
	c.b.Cleanup(self.Destroy)
	node, err := secgossip.New(secgossip.Config{
		Identity: self.Identity, Trust: self.Trust, Keyring: self.Keyring,
		Bind: netip.MustParseAddrPort("127.0.0.1:0"), Profile: secgossip.ProfileLAN, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	c.b.Cleanup(func() { node.Close() })
	return lab.Await(ctx, func(ctx context.Context) error {
		_, err := node.Join(ctx, []string{target.Gossip})
		return err
	})
}

// showTop runs `secgossip top` in a terminal until ctx ends.
func (c *cluster) showTop(ctx context.Context, target *lab.Node) (wait func()) {
	c.b.Helper()
	top := exec.CommandContext(ctx, "script", "-qfc", "stty rows 50 cols 160; exec "+strings.Join(c.command(target, "top"), " "), "/dev/null")
	c.must(top.Start())
	return func() { _ = top.Wait() } // fails because the process was killed
}

// showPage runs `secgossip ui` until ctx ends, and polls it as the page would in a browser.
func (c *cluster) showPage(ctx context.Context, target *lab.Node) (wait func()) {
	c.b.Helper()
	command := c.command(target, "ui", "--listen", "127.0.0.1:0")
	ui := exec.CommandContext(ctx, command[0], command[1:]...)
	said, err := ui.StdoutPipe()
	c.must(err)
	c.must(ui.Start())
	var url string
	for word := ""; !strings.HasPrefix(word, "http://"); url = word {
		_, err := fmt.Fscan(said, &word)
		c.must(err)
	}
	address, key, _ := strings.Cut(url, "/?key=")
	get := func(url string) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		req.Header.Set("Secgossip-Key", key)
		answer, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", url, answer.Status)
		}
		_, err = io.Copy(io.Discard, answer.Body)
		return err
	}
	c.must(get(url))
	view := address + "/view"
	var looking sync.WaitGroup
	looking.Go(func() {
		for tick := time.Tick(time.Second); ctx.Err() == nil; <-tick {
			if err := get(view); err != nil && ctx.Err() == nil {
				c.b.Error(err)
			}
		}
	})
	return func() { looking.Wait(); _ = ui.Wait() } // Wait fails because the process was killed
}

// command returns the command line that runs args against an agent as the operator.
func (c *cluster) command(target *lab.Node, args ...string) []string {
	return append([]string{c.Bin, "--home", c.PathOf(keeper), "--rpc-addr", target.RPC}, args...)
}
