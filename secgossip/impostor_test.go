package secgossip

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Threat C15: a copy of host d signs no record. It only opens one stream and presents the genuine record of
// d.
func TestSilentCopyOfAHomeIsReportedEverywhere(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		time.Sleep(time.Minute)

		copied := d.node.config
		raw := must(c.net.Host(netip.MustParseAddr("198.51.100.66")).Dial(t.Context(), b.addr))(t)
		knock := wire.NewPreamble(nodeKeys{&copied}.PreambleMAC, copied.Trust.Cluster(), wire.NodeTarget("b"), time.Now(), [8]byte{1})
		must(raw.Write(knock.Append(nil)))(t)
		conn := tls.Client(raw, copied.Trust.ClientTLS(copied.Identity.Certificate, "b", time.Now))
		hello := must(wire.Hello{Purpose: wire.PurposeEpoch, Record: d.node.localRecord.SignedRecord(), Time: time.Now()}.Append(nil))(t)
		if err := wire.WriteFrame(conn, wire.FrameHello, hello); err != nil {
			t.Fatal(err)
		}
		if _, _, err := wire.ReadFrame(conn, wire.FrameHello); err != nil {
			t.Fatal(err)
		}
		raw.Close()

		time.Sleep(time.Minute)
		const want = "another host uses the keys of node d: b saw it at 198.51.100.66"
		for _, h := range []*host{a, b, d} {
			if got := h.node.Info()["problems"]; !hasKey(got, want) {
				t.Errorf("%s reports %q, want %q", h.name, got, want)
			}
		}
	})
}

// proxiedNetwork is the network of a host whose connections have another source address than its datagrams.
type proxiedNetwork struct {
	Network
	proxy Network
}

func (n proxiedNetwork) Dial(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	return n.proxy.Dial(ctx, to)
}

func TestHostBehindAProxyIsNoImpostor(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, d := c.host("a").start(), c.host("d")
		d.settings = func(config *Config) {
			config.Network = proxiedNetwork{config.Network, c.net.Host(netip.MustParseAddr("198.51.100.66"))}
		}
		d.start().join(a)
		time.Sleep(time.Minute)
		d.join(a)
		c.settle()
		if got := d.node.ListProblems(); len(got) > 0 {
			t.Errorf("d reports %v, want no problem", got)
		}
	})
}
