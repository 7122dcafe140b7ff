package seal

import (
	"bytes"
	"crypto/hkdf"
	"crypto/sha256"
	"testing"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// plainSecret is an epoch secret in ordinary memory. Its Derive matches package keyring.
type plainSecret [32]byte

func (s plainSecret) Derive(prefix, info []byte, size int) ([]byte, error) {
	return hkdf.Key(sha256.New, append(bytes.Clone(prefix), s[:]...), nil, string(info), size)
}

func fillBytes[T ~[32]byte | ~[16]byte](b byte) (out T) {
	for i := range len(out) {
		out[i] = b
	}
	return out
}

func party(key, boot byte) Party {
	return Party{Key: fillBytes[[32]byte](key), Boot: fillBytes[[16]byte](boot)}
}

// A conversation is a sender, alice, and a receiver, bob, in one epoch. All values are fixed unless a test
// changes them.
type conversation struct {
	t            testing.TB
	sharedSecret [32]byte
	secret       plainSecret
	cluster      [32]byte
	epoch        uint64
	alice, bob   Party
	sender       *Sender
	inbox        *Inbox[string] // bob's inbox
}

func newConversation(t testing.TB, changes ...func(*conversation)) *conversation {
	t.Helper()
	c := &conversation{
		t:            t,
		sharedSecret: fillBytes[[32]byte](0x55),
		secret:       fillBytes[plainSecret](0xee),
		cluster:      fillBytes[[32]byte](0xc1),
		epoch:        7,
		alice:        party(0xa1, 0xa0),
		bob:          party(0xb1, 0xb0),
	}
	for _, change := range changes {
		change(c)
	}
	c.sender = c.senderTo(c.bob)
	c.inbox = NewInbox[string](c.cluster, c.bob)
	if err := c.inbox.AddEpoch(c.epoch, c.secret); err != nil {
		t.Fatal(err)
	}
	if err := c.inbox.AddPeer(c.receiverOf(c.alice), "alice"); err != nil {
		t.Fatal(err)
	}
	return c
}

// senderTo returns a new sender from alice to peer.
func (c *conversation) senderTo(peer Party) *Sender {
	c.t.Helper()
	s, err := NewSender(c.sharedSecret[:], c.secret, c.cluster, c.epoch, c.alice, peer)
	if err != nil {
		c.t.Fatal(err)
	}
	return s
}

// receiverOf returns a new receiver at bob for datagrams from peer.
func (c *conversation) receiverOf(peer Party) *Receiver {
	c.t.Helper()
	r, err := NewReceiver(c.sharedSecret[:], c.secret, c.cluster, c.epoch, c.bob, peer)
	if err != nil {
		c.t.Fatal(err)
	}
	return r
}

func (c *conversation) reference() reference {
	return reference{c.sharedSecret, c.secret, c.cluster, c.epoch, c.alice, c.bob}
}

// skipNothing uses each counter.
func skipNothing(counter uint64) uint64 { return counter }

func (c *conversation) seal(payload string) []byte {
	c.t.Helper()
	datagram, err := c.sender.sealDatagram(nil, wire.PacketGossip, []byte(payload), skipNothing)
	if err != nil {
		c.t.Fatal(err)
	}
	return datagram
}

// wantDrop opens a datagram and checks the result.
func wantDrop(t testing.TB, what string, in *Inbox[string], datagram []byte, want Drop) {
	t.Helper()
	if opened, got := in.Open(datagram, nil); got != want {
		t.Errorf("%s: got %v (%+v), want %v", what, got, opened, want)
	}
}
