package secgossip

import (
	"errors"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

// An older member rejects names with ':' or '@', and every event of a client that has a grant with such a
// name.
func TestNamesWithPunctuationWaitForTheLastMember(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		b.setVersion(7)
		a.start()
		b.start().join(a)
		time.Sleep(2 * time.Second)
		plain, granted := c.client("plain", "event:*"), c.client("granted", rpcauth.Grant("event:deploy"), rpcauth.Grant("event:mamiya:*"))
		fire := func(client *client, name string) error {
			_, err := a.node.Fire(client.sign(name, ""), client.publicKey())
			return err
		}
		if err := fire(plain, "deploy"); err != nil {
			t.Error(err)
		}
		for client, name := range map[*client]string{plain: "mamiya:status", granted: "deploy"} {
			if err := fire(client, name); !errors.Is(err, ErrPunctuation) {
				t.Errorf("%s: got %v, want %v", name, err, ErrPunctuation)
			}
		}
		if err := b.node.LeaveToReturn(); err != nil {
			t.Fatal(err)
		}
		b.stop()
		b.setVersion(8)
		b.start().join(a)
		time.Sleep(2 * time.Second)
		for client, name := range map[*client]string{plain: "bootstrap@DC", granted: "mamiya:status"} {
			if err := fire(client, name); err != nil {
				t.Errorf("%s, once all are upgraded: %v", name, err)
			}
		}
	})
}
