package secgossip

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

// signAll signs several events of one name in as few batches as possible.
func (c *client) signAll(name string, payloads ...string) (raws [][]byte) {
	c.c.t.Helper()
	req := rpcauth.EventRequest{Cluster: c.c.root.Trust().Cluster(), Name: name, LTime: uint64(time.Now().UnixMilli())}
	for _, payload := range payloads {
		req.Payloads = append(req.Payloads, []byte(payload))
	}
	for _, signed := range must(rpcauth.SignEvents(c.key, c.token, req, time.Now()))(c.c.t) {
		raws = append(raws, signed.Raw)
	}
	return raws
}

// The observer receives each event of a batch once and in order, also on a node that was down.
func TestEventsUnderOneSignatureAreDeliveredEach(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		client := c.client("memo", "event:*")
		d.crash()
		var payloads, want []string
		for i := range 100 {
			payloads, want = append(payloads, fmt.Sprint(i)), append(want, fmt.Sprintf("tick:%d", i))
		}
		raws := client.signAll("tick", payloads...)
		if len(raws) > 10 {
			t.Fatalf("%d signatures for 100 events", len(raws))
		}
		for i, err := range a.node.FireAll(raws, client.publicKey()) {
			if err != nil {
				t.Errorf("event %d: %v", i, err)
			}
		}
		for i, err := range a.node.FireAll(raws, client.publicKey()) {
			if !errors.Is(err, ErrDuplicate) {
				t.Errorf("event %d again: got %v, want %v", i, err, ErrDuplicate)
			}
		}
		d.start().join(a)
		c.settle()
		for _, h := range []*host{a, b, d} {
			if got := h.observations.names(); !slices.Equal(got, want) {
				t.Errorf("%s got %d events %.10q, want %d in order", h.name, len(got), got, len(want))
			}
		}
	})
}

// An older member would reject a batch and never get its events.
func TestEventsUnderOneSignatureWaitForTheLastMember(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		b.setVersion(2)
		a.start()
		b.start().join(a)
		client := c.client("memo", "event:*")
		raws := client.signAll("tick", "1", "2")
		refused := func(when string) {
			t.Helper()
			time.Sleep(2 * time.Second)
			if errs := a.node.FireAll(raws, client.publicKey()); !errors.Is(errs[0], ErrTogether) || a.node.TakesTogether() {
				t.Errorf("%s: got %v, want %v", when, errs[0], ErrTogether)
			}
		}
		refused("an older member is there")
		if err := b.node.LeaveToReturn(); err != nil {
			t.Fatal(err)
		}
		b.stop()
		refused("it is away and comes back")
		b.setVersion(3)
		b.start().join(a)
		time.Sleep(2 * time.Second)
		if errs := a.node.FireAll(raws, client.publicKey()); errs[0] != nil {
			t.Errorf("it was upgraded: got %v", errs[0])
		}
	})
}
