package secgossip

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/test/memnet"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// datagramsOnly is a network that refuses all new connections while on is true.
type datagramsOnly struct {
	Network
	isEnabled *atomic.Bool
}

func (n datagramsOnly) Dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	if n.isEnabled.Load() {
		return nil, syscall.ECONNREFUSED
	}
	return n.Network.Dial(ctx, addr)
}

func (n datagramsOnly) Listen(addr netip.AddrPort) (net.Listener, error) {
	listener, err := n.Network.Listen(addr)
	return cutListener{listener, n.isEnabled}, err
}

type cutListener struct {
	net.Listener
	isEnabled *atomic.Bool
}

func (l cutListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil && l.isEnabled.Load() {
		conn.Close()
	}
	return conn, err
}

var _ transport.Network = datagramsOnly{}

// memberlist silently keeps a message forever if it does not fit in a packet. So the largest messages must
// spread by datagrams alone. The test uses the longest names, the most endpoints, the largest inline tags and
// the longest event.
func TestNothingThatIsGossipedIsTooLargeToSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, pki.Name(strings.Repeat("c", wire.MaxName)))
		defer c.close()
		long := strings.Repeat("n", wire.MaxName)
		a, b, d := c.host("a"), c.host(long, pki.RoleKeeper), c.host("d")
		var cut atomic.Bool
		d.settings = func(config *Config) { config.Network = datagramsOnly{config.Network, &cut} }
		b.settings = func(config *Config) {
			config.Advertise = []netip.AddrPort{b.addr}
			for i := range wire.MaxEndpoints - 1 {
				addr := netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 15: byte(i + 1)})
				config.Advertise = append(config.Advertise, netip.AddrPortFrom(addr, 65535))
			}
		}
		a.start()
		d.start().join(a)
		c.settle()
		cut.Store(true)
		var mu sync.Mutex
		sizes := make(map[int]int)
		c.net.Tap(func(packet memnet.Datagram) {
			mu.Lock()
			defer mu.Unlock()
			sizes[len(packet.Data)]++
		})

		all := map[string]string{"x": strings.Repeat("x", 255), "y": strings.Repeat("y", 244)}
		if got := len(members.EncodeTags(all)); got < 500 || CheckTags(all) != nil {
			t.Fatalf("tags of %d bytes (%v): there are longer ones", got, CheckTags(all))
		}
		b.start("x", all["x"], "y", all["y"]).join(a)
		time.Sleep(10 * time.Second)
		if got, want := d.statuses(), "a alive, d alive, "+long+" alive"; got != want {
			t.Errorf("d sees %s, want %s", got, want)
		}
		for _, m := range d.node.Members() {
			if m.Name == long && (!maps.Equal(m.Tags, all)) {
				t.Errorf("d received the tags %q", m.Tags)
			}
		}
		if raw := d.node.roster.Get(pki.Name(long)).Raw; len(raw) < 690 {
			t.Errorf("the record has %d bytes: there are longer ones", len(raw))
		}

		name, payload := strings.Repeat("e", wire.MaxEventName), strings.Repeat("p", wire.MaxEventPayload)
		if err := c.client("ops", "event:*").fire(a, name, payload); err != nil {
			t.Fatal(err)
		}
		c.settle()
		if got := d.observations.names(); len(got) != 1 || got[0] != name+":"+payload {
			t.Errorf("d received %d events", len(got))
		}
		mu.Lock()
		defer mu.Unlock()
		for size, count := range sizes {
			if size > wire.MaxDatagram || size%wire.DatagramStep != 0 {
				t.Errorf("%d datagrams of %d bytes", count, size)
			}
		}
		if sizes[wire.MaxDatagram] == 0 {
			t.Error("no datagram was full")
		}
		for _, h := range []*host{a, b, d} {
			if got := h.node.transport.Counters()["packets_unsent"]; got != 0 {
				t.Errorf("%s could not send %d packets", h.name, got)
			}
		}
	})
}
