package secgossip

import (
	"errors"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Threat C05: a keeper receives a request and becomes silent. The other keeper already stores a later value, which may
// be a rollback of that request. A plain refusal would make the client sign its value again.
func TestForwardedValueIsUnconfirmedAfterASilentKeeper(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, b := c.host("a"), c.host("k", pki.RoleKeeper), c.host("b")
		a.start()
		k.start().join(a)
		b.start().join(a)
		c.settle()
		alice := c.client("alice", "event:*")
		request := alice.signValue("deploy", "v2", 0, time.Now())
		time.Sleep(time.Second)
		alice.setValue(k, "deploy", "v1")
		c.net.Block(a.addr.Addr(), k.addr.Addr()) // each keeper waits for the other before it answers
		time.AfterFunc(200*time.Millisecond, func() { c.isolate(a) })
		result, err := b.node.SetValue(t.Context(), request, alice.publicKey())
		if !errors.Is(err, ErrValueUnconfirmed) {
			t.Errorf("got %+v, %v; want ErrValueUnconfirmed", result, err)
		}
	})
}
