package secgossip

import (
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

// These tests have a member that puts its own origin signature on the events of another origin.

// holdSequence is the number that the member gives to an event. The lower numbers stay missing.
const holdSequence = 100_000

// keepWaiting sends rubbish with every second number, once a second. Each arrival restarts the wait for earlier events.
func (h *host) keepWaiting(duration time.Duration) {
	for i := range uint32(duration / time.Second) {
		h.spreadAs(2*(i+1), []byte("rubbish"))
		time.Sleep(time.Second)
	}
}

// Threat C05: a copy of an event must not wait until the journal has forgotten that event.
func TestMemberCannotReplayAnEventThatItKeptWaiting(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, liar := c.startThree()
		client := c.client("memo", "event:*")
		raw, _ := client.signEvent("deploy", func(r *rpcauth.EventRequest) { r.Payload = []byte("v1") })
		must(a.node.Fire(raw, client.publicKey()))(t)
		time.Sleep(time.Second)
		if err := client.fire(a, "deploy", "v2"); err != nil {
			t.Fatal(err)
		}
		liar.spreadAs(1, []byte("rubbish")) // members soon skip all gaps below the first number that they see
		c.settle()
		liar.spreadAs(holdSequence, raw)
		liar.keepWaiting(10 * time.Minute)
		time.Sleep(10 * time.Second)
		for _, h := range []*host{a, b} {
			if got, want := h.observations.names(), []string{"deploy:v1", "deploy:v2"}; !slices.Equal(got, want) {
				t.Errorf("%s got %q, want %q", h.name, got, want)
			}
		}
	})
}

// The event expires while the returning host holds it back. The journal has forgotten nothing.
func TestEventThatArrivesInItsLastSecondIsDelivered(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		b.stop()
		c.client("memo", "event:*").fireFor(a, "deploy", time.Minute)
		time.Sleep(time.Minute - 700*time.Millisecond)
		b.start().join(a)
		time.Sleep(10 * time.Second)
		if got, want := b.observations.names(), []string{"deploy:"}; !slices.Equal(got, want) {
			t.Errorf("b got %q, want %q", got, want)
		}
	})
}

// Threat C06: the copy of the true origin counts, even if the copy of another member has arrived first.
func TestMemberCannotHoldBackALargeEventOfAnotherOrigin(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, liar := c.startThree()
		client := c.client("memo", "event:*")
		payload := testPayload(1, 2000)
		raw := client.sign("upload", string(payload))
		c.net.Block(a.addr.Addr(), b.addr.Addr()) // the first copy for b is lost
		liar.spreadAs(holdSequence, raw)
		time.Sleep(10 * time.Millisecond)
		must(a.node.FireLarge(raw, payload, client.publicKey()))(t)
		c.net.Unblock(a.addr.Addr(), b.addr.Addr())
		if err := client.fire(a, "restart", ""); err != nil {
			t.Fatal(err)
		}
		liar.keepWaiting(time.Minute)
		wantEventDigests(t, []string{eventDigest("upload", payload), "restart:"}, b)
		time.Sleep(10 * time.Second) // the copy of the liar stops waiting
		wantEventDigests(t, []string{eventDigest("upload", payload), "restart:"}, b)
	})
}
