package secgossip

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

var (
	startHosts = flag.Int("start-hosts", 100, "the number of hosts in TestStartFigures")
	wholeHosts = flag.Int("whole-hosts", 0, "run TestWholeCluster with this number of hosts")
)

const (
	// startGap is the time between the starts of two hosts in a mass start.
	startGap = 10 * time.Millisecond

	// startWindow is the minimum time after the last start in which traffic counts as the cost of that start.
	startWindow = 15 * time.Second

	// stepLimit is the virtual time after which a step of a massCluster has failed.
	stepLimit = 5 * time.Minute
)

// TestStartFigures prints the table of `make figures` for hosts that start together.
func TestStartFigures(t *testing.T) {
	if !*figures {
		t.Skip("takes minutes: -figures")
	}
	inBubble(t, func(t *testing.T, c *cluster) {
		m := newMassCluster(c, min(*startHosts, *maxFigureNodes), 20*time.Millisecond)
		m.printStep("first start", m.startAndJoin)
		time.Sleep(time.Minute)
		for _, h := range m.all {
			h.crash()
		}
		time.Sleep(time.Minute)
		m.printStep("power cut", func() time.Duration { return m.startAll(func(*host) {}) })
		times := m.timeCrashes()
		fmt.Printf("All hosts notice a crash after %v (median of %d), and at most %v.\n",
			times[len(times)/2], len(times), slices.Max(times))
	})
}

// TestWholeCluster runs the three jobs in a cluster of real nodes. It prints each step at once, so that a run that
// reaches its time limit still has a result.
func TestWholeCluster(t *testing.T) {
	if *wholeHosts == 0 {
		t.Skip("takes minutes to hours: -whole-hosts")
	}
	inBubble(t, func(t *testing.T, c *cluster) {
		m := newMassCluster(c, *wholeHosts, 50*time.Millisecond)
		m.printStep("first start", m.startAndJoin)
		m.printStep("event", m.timeSmallEvent)
		m.printStep("query, answers of 2 KB", m.timeQuery)
		m.printStep("rotation", m.timeCompleteRotation)
		m.printStep("eviction", m.timeEviction)
		fmt.Printf("All hosts together hold %.0f MiB.\n", memoryInUse()/(1<<20))
	})
}

// massCluster is a cluster with the profile lan whose hosts start together. The first host is the keeper.
type massCluster struct {
	*cluster
	all []*host
}

// newMassCluster creates the hosts without starting them, and prints the headings for printStep.
func newMassCluster(c *cluster, size int, roundTrip time.Duration) *massCluster {
	m := &massCluster{cluster: c}
	c.net.SetDelay(roundTrip*2/5, roundTrip*3/5)
	for i := range size {
		m.all = append(m.all, c.host(fmt.Sprintf("web-%04d", i)))
	}
	fmt.Printf("| %d hosts | virtual time | traffic of a host |\n| --- | --- | --- |\n", size)
	return m
}

// printStep runs a step, and prints the time that the step returns.
func (m *massCluster) printStep(name string, step func() time.Duration) {
	var took time.Duration
	_, bytes := m.measureTraffic(func() { took = step() })
	fmt.Printf("| %s | %.2f s | %.0f kB |\n", name, took.Seconds(), bytes/1000)
}

// waitForAll returns the time until isReady has been true for each host.
func (m *massCluster) waitForAll(hosts []*host, isReady func(*host) bool) time.Duration {
	begin := time.Now()
	for left := slices.Clone(hosts); len(left) > 0; left = slices.DeleteFunc(left, isReady) {
		if time.Since(begin) > stepLimit {
			m.t.Fatalf("%d hosts are not ready after %v, want none", len(left), stepLimit)
		}
		time.Sleep(20 * time.Millisecond)
	}
	return time.Since(begin)
}

// startAll returns the time from the last start until each host lists all hosts as live. It takes at least startWindow.
func (m *massCluster) startAll(afterStart func(*host)) time.Duration {
	for _, h := range m.all {
		time.Sleep(startGap)
		afterStart(h.start())
	}
	took := m.waitForAll(m.all, func(h *host) bool { return h.node.members.Count() == len(m.all) })
	time.Sleep(startWindow - took)
	return took
}

// startAndJoin is like startAll, for hosts that join the keeper. They try again each second, as with --retry-join.
func (m *massCluster) startAndJoin() time.Duration {
	var joins sync.WaitGroup
	defer joins.Wait()
	ctx, cancel := context.WithCancel(m.t.Context())
	defer cancel()
	keeper := m.all[0]
	return m.startAll(func(h *host) {
		joins.Go(func() {
			for h != keeper && ctx.Err() == nil {
				if _, err := h.node.Join(ctx, []string{keeper.addr.String()}); err == nil {
					return
				}
				time.Sleep(time.Second)
			}
		})
	})
}

// timeCrashes stops a third of the hosts, but at most nine, one after the other. Their machines refuse connections.
// It returns the sorted times until all remaining hosts list a stopped host as failed.
func (m *massCluster) timeCrashes() (times []time.Duration) {
	for i := range min(9, max(1, len(m.all)/3)) {
		remaining := m.all[:len(m.all)-1-i]
		crashed := m.all[len(remaining)]
		crashed.stop()
		times = append(times, m.waitForAll(remaining, func(h *host) bool {
			return h.node.members.Status(crashed.identity.Name) == StatusFailed
		}))
		time.Sleep(5 * time.Second)
	}
	slices.Sort(times)
	return times
}

func (m *massCluster) timeSmallEvent() time.Duration {
	if err := m.client("deployer", "event:*").fire(m.all[0], "deploy", "v1"); err != nil {
		m.t.Fatal(err)
	}
	return m.waitForAll(m.all, func(h *host) bool { return len(h.observations.receivedEvents()) == 1 })
}

func (m *massCluster) timeQuery() time.Duration {
	keeper, asker := m.all[0], m.client("asker", "query:*")
	for _, h := range m.all {
		h.observations.mu.Lock()
		h.observations.answer = func(q Query) { _ = h.node.Answer(q.ID, make([]byte, 2000)) }
		h.observations.mu.Unlock()
	}
	raw := asker.signQuery(keeper, "load", func(r *rpcauth.QueryRequest) { r.Timeout = keeper.node.QueryTimeout() })
	begin, answers := time.Now(), 0
	asked := must(keeper.node.Ask(raw, asker.publicKey()))(m.t)
	for {
		reply, hasMore := asked.Next(m.t.Context())
		if !hasMore {
			break
		}
		if reply.Answer {
			answers++
		}
	}
	if answers != len(m.all) {
		m.t.Errorf("got %d answers, want %d", answers, len(m.all))
	}
	return time.Since(begin)
}

func (m *massCluster) timeCompleteRotation() time.Duration {
	begin := time.Now()
	done := must(m.all[0].node.Rotate(m.t.Context(), nil))(m.t)
	if done.Using != len(m.all) || !done.Removed {
		m.t.Errorf("%d hosts use the new key (old key removed: %v), want %d", done.Using, done.Removed, len(m.all))
	}
	return time.Since(begin)
}

func (m *massCluster) timeEviction() time.Duration {
	begin, order := time.Now(), RevocationRequest{Verb: VerbEvict, Name: m.all[len(m.all)-1].name}
	done := must(m.all[0].node.Revoke(m.t.Context(), order))(m.t)
	if len(done.Confirmed) != len(m.all)-1 {
		m.t.Errorf("%d hosts have confirmed the eviction, want %d", len(done.Confirmed), len(m.all)-1)
	}
	return time.Since(begin)
}
