package secgossip

import (
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// The certificate of a forgotten host expires hours later. That must not cause a log message.
func TestForgottenHostIsNotMentionedAgain(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		c.issueFor(b, "b", 5*time.Hour)
		log := new(logBuffer)
		a.settings = func(c *Config) {
			c.Logger = slog.New(slog.NewTextHandler(log, nil))
			c.TombstoneTimeout = time.Hour
		}
		a.start()
		b.start().join(a)
		c.settle()
		peer := a.node.roster.Get("b")
		if err := b.node.Leave(); err != nil {
			t.Fatal(err)
		}
		b.stop()
		time.Sleep(7 * time.Hour)
		if got := a.statuses(); got != "a alive" {
			t.Fatalf("a sees %s, want b forgotten", got)
		}
		if seen := a.node.transport.PeerStatus(peer); seen.Epoch != 0 {
			t.Errorf("a has a session with b: %+v", seen)
		}
		for _, line := range lines(log, "peer rejected") {
			t.Errorf("the log shows: %s", line)
		}
	})
}

// The roster is full of hosts that were killed recently. A new host must still be able to join.
func TestNewHostJoinsARosterFullOfDeadHosts(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		a.start()
		for i := a.node.roster.Count(); i < wire.MaxRecords; i++ {
			_, key, _ := ed25519.GenerateKey(nil)
			name := fmt.Sprint("n", i)
			issued := must(c.root.Node(pki.NodeRequest{Name: pki.Name(name), SigningKey: key.Public().(ed25519.PublicKey), AgreementKey: [32]byte{9}}, time.Now()))(t)
			record := must(wire.SignRecord(key, c.root.Trust().Cluster(), wire.Record{
				Name: name, Sequence: uint64(time.Now().UnixMilli()), Boot: [wire.BootSize]byte{1}, Credential: issued.Credential,
				Endpoints: []netip.AddrPort{netip.MustParseAddrPort("198.51.100.1:7946")},
			}))(t)
			must(a.node.roster.Admit(record, time.Now()))(t)
		}
		time.Sleep(2 * time.Minute)
		b.start().join(a)
		c.settle()
		if got := a.statuses(); got != "a alive, b alive" {
			t.Errorf("a sees %s", got)
		}
	})
}
