package secgossip

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/private"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// farTrip is the mean round trip between the hosts of a farCluster.
const farTrip = 300 * time.Millisecond

// farCluster is a cluster with the profile internet, whose hosts are far apart. The first host is a keeper.
type farCluster struct {
	*cluster
	all []*host
}

func startFarCluster(c *cluster, size int) *farCluster {
	f := &farCluster{cluster: c}
	c.net.SetDelay(farTrip*2/5, farTrip*3/5)
	first := f.startHost()
	var joining sync.WaitGroup
	for i := 1; i < size; i++ {
		h := f.startHost()
		if joining.Go(func() { h.join(first) }); i%128 == 0 { // the first host limits its handshakes
			joining.Wait()
		}
	}
	joining.Wait()
	f.timeUntilAll(func(h *host) bool { return h.node.members.Count() == size })
	time.Sleep(20 * time.Second) // until new nodes stop their frequent syncs
	return f
}

func (f *farCluster) startHost() *host {
	h := f.host(fmt.Sprintf("web-%04d", len(f.all)))
	h.settings = func(config *Config) { config.Profile = ProfileInternet }
	f.all = append(f.all, h)
	return h.start()
}

// timeUntilAll waits until all hosts are ready, and returns the time of that wait.
func (f *farCluster) timeUntilAll(isReady func(*host) bool) time.Duration {
	begin := time.Now()
	for left := slices.Clone(f.all); len(left) > 0; left = slices.DeleteFunc(left, isReady) {
		if time.Sleep(10 * time.Millisecond); time.Since(begin) > time.Minute {
			f.t.Fatalf("%d hosts are not ready after a minute, want none", len(left))
		}
	}
	return time.Since(begin)
}

// timeEvent returns the time in which an event with a payload of this size reaches all hosts.
func (f *farCluster) timeEvent(size int) time.Duration {
	name := fmt.Sprint("size-", size)
	client := f.client(name, "event:*")
	raw, payload := client.signEvent(name, func(r *rpcauth.EventRequest) { r.Payload = testPayload(size, size) })
	must(f.all[0].node.FireLarge(raw, payload, client.publicKey()))(f.t)
	return f.timeUntilAll(func(h *host) bool {
		return slices.ContainsFunc(h.observations.receivedEvents(), func(e Event) bool { return e.Name == name })
	})
}

// timeWholeRotation returns the time until all hosts have removed the old key.
func (f *farCluster) timeWholeRotation() time.Duration {
	begin := time.Now()
	f.timeRotation(f.all[0])
	return time.Since(begin)
}

// timeLossyRotations returns the median time of rotations with this loss, and the number of incomplete rotations.
func (f *farCluster) timeLossyRotations(loss float64, count int) (median time.Duration, incomplete int) {
	f.net.SetLossRate(loss)
	f.net.SetStreamLossRate(loss)
	var times []time.Duration
	for range count {
		begin := time.Now()
		if result := f.rotate(f.all[0]); !result.Removed || len(result.Missing) > 0 {
			incomplete++
		}
		times = append(times, time.Since(begin))
		time.Sleep(3 * time.Second)
	}
	slices.Sort(times)
	return times[count/2], incomplete
}

// confirmTrustList returns the members that do not confirm the trust lists of the first host.
func (f *farCluster) confirmTrustList(patience time.Duration) (missing []string) {
	first := f.all[0].node
	return private.Get(first).ConfirmTrustList(f.t.Context(), first.members.ExpectedNames(), patience).Missing
}

// storeOldRevocations gives all hosts the evictions of former hosts, and waits until their gossip has ended.
func (f *farCluster) storeOldRevocations(count int) {
	var items [][]byte
	for i := range count {
		items = append(items, f.signRevocation(f.all[0], wire.Revocation{
			Subject: wire.Subject{Kind: wire.KindNode, Name: fmt.Sprint("old-", i), Key: [32]byte{1}},
			Verb:    wire.VerbEvict, IssuedBefore: time.Now(), IssuedAt: time.Now(),
		})...)
	}
	for _, h := range f.all {
		h.node.revocations.Learn(items)
	}
	time.Sleep(2 * time.Minute)
}

// measureJoin returns the traffic of the whole cluster during a join and the next 30 seconds.
func (f *farCluster) measureJoin() (datagrams, bytes float64) {
	datagrams, bytes = f.measureTraffic(func() {
		f.startHost().join(f.all[0])
		time.Sleep(30 * time.Second)
	})
	return datagrams * float64(len(f.all)), bytes * float64(len(f.all))
}

func TestFarHostsNeedFewRoundTrips(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		f := startFarCluster(c, 3)
		c.net.SetDelay(farTrip/2, farTrip/2)
		check := func(what string, took time.Duration, want float64) {
			if got := float64(took) / float64(farTrip); got > want+0.25 {
				t.Errorf("%s took %.2f round trips, want %v", what, got, want)
			}
		}
		first, begin := f.all[0].node, time.Now()
		if err := first.transport.RequestSync(t.Context(), first.members.Peers()[0], time.Minute); err != nil {
			t.Fatal(err)
		}
		check("a sync", time.Since(begin), 4)
		check("an event of 600 bytes", f.timeEvent(600), 1.5)
		check("an event of 16 KiB", f.timeEvent(16<<10), 1.5)
		check("a rotation", f.timeWholeRotation(), 7)
	})
}

// The keeper syncs with 16 members at a time, so this cluster needs two turns.
func TestFarHostsBeyondOneTurnOfSyncsAreNeitherSlowNorMissing(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		f := startFarCluster(c, 20)
		if took := f.timeWholeRotation(); took > 10*farTrip {
			t.Errorf("a rotation took %v, want at most %v", took, 10*farTrip)
		}
		dead, begin := f.all[1], time.Now()
		dead.crash()
		missing := f.confirmTrustList(6 * farTrip)
		if took := time.Since(begin); !slices.Equal(missing, []string{dead.name}) || took > 20*farTrip {
			t.Errorf("%q are missing after %v, want only %s within %v", missing, took, dead.name, 20*farTrip)
		}
	})
}

func TestNewHostDoesNotGossipOldRevocations(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		f := startFarCluster(c, 3)
		f.storeOldRevocations(200)
		during, _ := f.measureJoin()
		idle, _ := c.measureTraffic(func() { time.Sleep(30 * time.Second) })
		if added := during - idle*float64(len(f.all)); added > 250 {
			t.Errorf("a join added %.0f packets, want at most 250", added)
		}
	})
}

// TestFarFigures prints the table of `make figures` for hosts that are far apart.
func TestFarFigures(t *testing.T) {
	if !*figures {
		t.Skip("takes minutes: -figures")
	}
	out := t.Output()
	fmt.Fprintf(out, "| with round trips of %v | hosts | result |\n| --- | --- | --- |\n", farTrip)
	inBubble(t, func(t *testing.T, c *cluster) {
		f := startFarCluster(c, 6)
		f.storeOldRevocations(1000)
		_, bytes := f.measureJoin()
		fmt.Fprintf(out, "| a join with 1,000 old revocations | 6 | %.2f MB |\n", bytes/1e6)
	})
	inBubble(t, func(t *testing.T, c *cluster) {
		f := startFarCluster(c, 6)
		for _, percent := range []float64{5, 20} {
			median, incomplete := f.timeLossyRotations(percent/100, 101)
			fmt.Fprintf(out, "| `keys rotate`, %v %% loss, %d incomplete | 6 | %.2f s |\n",
				percent, incomplete, median.Seconds())
		}
	})
	for _, size := range []int{6, 100, 250} {
		if size > *maxFigureNodes {
			break
		}
		inBubble(t, func(t *testing.T, c *cluster) {
			f := startFarCluster(c, size)
			printTime := func(what string, took time.Duration) {
				fmt.Fprintf(out, "| %s | %d | %.2f s |\n", what, size, took.Seconds())
			}
			printMissing := func(what string, operation func() []string) {
				begin := time.Now()
				printTime(fmt.Sprintf("%s, %d missing", what, len(operation())), time.Since(begin))
			}
			printTime("an event of 600 bytes", f.timeEvent(600))
			printTime("an event of 16 KiB", f.timeEvent(16<<10))
			printTime("`keys rotate`", f.timeWholeRotation())
			first, begin := f.all[0], time.Now()
			c.client("ci", "event:*").setValue(first, "deploy", "v1")
			printTime("`set`", time.Since(begin))
			printMissing("a dry run", func() []string { return must(first.node.Rehearse(t.Context()))(t).Missing })
			printMissing("`evict`", func() []string {
				return must(first.node.Revoke(t.Context(), Order{Verb: VerbEvict, Client: true, Name: "ci"}))(t).Missing
			})
			printMissing("a trust list", func() []string {
				stolen := f.all[size-1]
				stolen.crash()
				c.recoverFrom(first, Theft{Name: pki.Name(stolen.name), Since: time.Now().Add(-time.Second)})
				return f.confirmTrustList(20 * time.Second) // the patience of an agent
			})
		})
	}
}
