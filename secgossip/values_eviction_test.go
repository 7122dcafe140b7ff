package secgossip

import (
	"crypto/ed25519"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// wantStranded checks the stranded values of hosts, written as for wantValues, and the commands in their problems.
func (c *cluster) wantStranded(when, want string, hosts ...*host) {
	c.t.Helper()
	for _, h := range hosts {
		var got []string
		for _, v := range h.node.StrandedValues() {
			got = append(got, v.Name+"="+string(v.Text))
			command := "secgossip set " + v.Name
			if len(v.Text) == 0 {
				command = "secgossip unset " + v.Name
			}
			hasCommand := func(p Problem) bool { return strings.Contains(p.Next, command) }
			if !slices.ContainsFunc(h.node.ListProblems(), hasCommand) {
				c.t.Errorf("%s: %s reports %v, want the command %s", when, h.name, h.node.ListProblems(), command)
			}
		}
		if strings.Join(got, " ") != want {
			c.t.Errorf("%s: %s lists %q as stranded, want %q", when, h.name, got, want)
		}
	}
}

// Keeper a is off while keeper k signs two changes, is lost and is evicted.
func TestValueOfAnEvictedKeeperIsReportedUntilItIsSetAgain(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		k := c.host("k", pki.RoleKeeper).start().join(a)
		b := c.host("b").start().join(a)
		c.settle()
		alice := c.client("alice", "event:*")
		alice.setValue(a, "deploy", "v1")
		alice.setValue(a, "proxy", "on")
		a.crash()
		alice.setValue(k, "deploy", "v2")
		alice.setValue(k, "proxy", "")
		k.crash()
		b.node.revocations.Learn(c.signRevocation(a, evictionOf(k, 0)))
		c.wantStranded("at once", "deploy=v2", b)
		a.start().join(b)
		n := c.host("new").start().join(a)
		for range 3 { // a and the new host have equal digests
			time.Sleep(10 * time.Second)
			c.wantStranded("later", "deploy=v2 proxy=", a, n)
		}
		alice.setValue(a, "deploy", "v2")
		alice.setValue(a, "proxy", "")
		c.settle()
		c.wantValues("at the end", "deploy=v2", a, b, n)
		c.wantStranded("at the end", "", a, b, n)
	})
}

// Host x is on the trust list, and is no keeper. An attacker has its key and the issuing key that the list has ended.
func TestRoleFromAnEndedIssuingKeySignsNoValue(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		s.recoverFrom(s.a, Theft{Name: "k", Since: s.safeUntil})
		promoted := must(s.issuers["k"].Node(pki.NodeRequest{
			Name: "x", Roles: []pki.Role{pki.RoleKeeper},
			SigningKey: s.x.identity.Signing.Public().(ed25519.PublicKey), AgreementKey: s.x.identity.Agreement.Public(),
		}, s.safeUntil))(t)
		bob := must(rpcauth.InspectToken(c.clientOf(s.issuers["a"], time.Now(), "bob", "event:other").token))(t)
		verify := func(signer *host, credential []byte) error {
			raw := must(wire.SignValue(signer.identity.Signing, c.root.Trust().Cluster(), wire.Value{
				Name: "deploy", Text: []byte("v0"), Number: uint64(time.Now().UnixMilli()), Time: time.Now(),
				Client: "bob", Token: bob.ID, TokenBegin: bob.NotBefore, TokenSigner: bob.Signer(),
				Keeper: signer.name, IssuedAt: time.Now(),
			}))(t)
			_, err := VerifyValue(s.a.node.config.Trust, raw, credential, time.Now())
			return err
		}
		if err := verify(s.a, s.a.identity.Credential); err != nil {
			t.Errorf("signed by the honest keeper: got %v, want no error", err)
		}
		if err := verify(s.x, promoted.Credential); !errors.Is(err, pki.ErrNotListed) {
			t.Errorf("signed by x: got %v, want ErrNotListed", err)
		}
	})
}

func TestValueOutlivesItsClient(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		job := c.client("job", "event:deploy")
		var err error
		_, job.token, err = rpcauth.Mint(c.root, rpcauth.TokenRequest{
			Subject: "job", Key: job.publicKey(), Grants: []rpcauth.Grant{"event:deploy"},
			Life: 5 * time.Minute, Final: true,
		}, time.Now())
		must(0, err)(t)
		job.setValue(a, "deploy", "v1")
		time.Sleep(10 * time.Minute)
		if _, err := job.trySet(a, "deploy", "v2", 0); err == nil {
			t.Fatal("the client has not expired")
		}
		n := c.host("new").start().join(a)
		n.awaitCurrentValue("v1", 3*time.Second)
		items := n.node.SignedValues()
		if v, err := VerifyValue(c.trust(), items[0], items[1], time.Now()); err != nil || v.IsRevoked {
			t.Errorf("the runner of the new host gets %+v and %v, want a value that it may run", v, err)
		}
	})
}

// The keeper learns of the eviction after it has verified the request, while it waits for a member that is off.
func TestClientThatIsEvictedDuringItsRequestSetsNoValue(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		k := c.host("k", pki.RoleKeeper).start().join(a)
		c.settle()
		c.client("alice", "event:*").setValue(a, "deploy", "v1")
		mallory := c.client("mallory", "event:*")
		time.Sleep(time.Second)
		c.isolate(a)
		eviction := c.signRevocation(k, wire.Revocation{
			Subject: wire.Subject{Kind: wire.KindClient, Name: "mallory"}, Verb: wire.VerbEvict,
			IssuedAt: time.Now(), IssuedBefore: time.Now(), Reason: "stolen",
		})
		time.AfterFunc(time.Second, func() { a.node.revocations.Learn(eviction) })
		if _, err := mallory.trySet(a, "deploy", "", 0); !errors.Is(err, pki.ErrRevoked) {
			t.Errorf("got %v, want ErrRevoked", err)
		}
		c.wantValues("after the request", "deploy=v1", a)
	})
}
