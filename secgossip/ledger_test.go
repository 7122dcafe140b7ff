package secgossip

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/secgossip/internal/epochs"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// announcement holds the signed statements of a keeper about an epoch, and the secret of that epoch.
type announcement struct {
	statement    wire.Statement
	secret       []byte
	install, use *epochs.Statement
}

func (c *cluster) announce(keeper *host, number uint64, issued time.Time) announcement {
	c.t.Helper()
	raw := make([]byte, keyring.SecretSize)
	raw[0], raw[1] = byte(number), byte(issued.Unix())
	secret := must(keyring.SecretFrom(append([]byte(nil), raw...)))(c.t)
	defer secret.Destroy()
	a := announcement{secret: raw, statement: wire.Statement{
		Number: number, PreviousDigest: [32]byte{1}, Commitment: secret.Commitment(),
		Keeper: keeper.name, IssuedAt: issued, Reason: "operator",
	}}
	sign := func(action wire.Action) *epochs.Statement {
		s := a.statement
		s.Action = action
		signed := must(wire.SignStatement(keeper.identity.Signing, c.root.Trust().Cluster(), s))(c.t)
		return &epochs.Statement{Statement: s, Raw: signed, Credential: keeper.identity.Credential}
	}
	a.install, a.use = sign(wire.ActionInstall), sign(wire.ActionUse)
	return a
}

func (a announcement) request() wire.SecretRequest {
	return wire.SecretRequest{Number: a.statement.Number, Commitment: a.statement.Commitment}
}

func learn(h *host, all ...*epochs.Statement) []wire.SecretRequest {
	var items [][]byte
	for _, s := range all {
		items = append(items, s.Raw, s.Credential)
	}
	return h.node.ledger.Learn(items)
}

func (h *host) install(a announcement) error {
	return h.node.ledger.Install(a.request(), append([]byte(nil), a.secret...))
}

// The keyring of a node that missed several activations may be full of unused epochs. The node must still
// install the next epoch.
func TestEpochsThatNobodyUsedLeaveRoomForTheNext(t *testing.T) {
	for _, used := range []bool{true, false} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b := c.host("a"), c.host("b")
			b.start()
			for number := uint64(2); number <= keyring.MaxEpochs; number++ {
				one := c.announce(a, 2*number, time.Now())
				learn(b, one.install)
				if err := b.install(one); err != nil {
					t.Fatal(err)
				}
			}
			if got := b.epochs(); got != "1* 4 6 8" {
				t.Fatalf("b holds %q: the test setup is wrong", got)
			}
			if wanted := learn(b, c.announce(a, 3, time.Now()).install); len(wanted) > 0 {
				t.Errorf("b wants %v, for which it has no room", wanted)
			}
			last, want := c.announce(a, 10, time.Now()), "1* 6 8 10"
			learn(b, last.install)
			if used {
				learn(b, last.use)
				want = "10*"
			}
			if err := b.install(last); err != nil {
				t.Fatal(err)
			}
			if got := b.epochs(); got != want {
				t.Errorf("used %v: b holds %q, want %q", used, got, want)
			}
		})
	}
}

func TestRotationGoesOnWithAnEpochLeftUnused(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		for range 2 * keyring.MaxEpochs { // simulates a keeper that crashes repeatedly
			if _, err := a.node.rotator.BeginRotation("operator"); err != nil {
				t.Fatal(err)
			}
		}
		rotation := c.rotate(a)
		if rotation.Epoch != 2 || !rotation.Removed || rotation.Using != 3 {
			t.Errorf("rotation ended as %+v", rotation)
		}
		if got := b.epochs(); got != "2*" {
			t.Errorf("b holds %q, want %q", got, "2*")
		}
	})
}
