package seal

import (
	"bytes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/ed25519"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

var update = flag.Bool("update", false, "write the vectors in testdata anew")

// A vector is a file in testdata, for authors of other implementations. It contains the parameters of sender
// and receiver, and a sequence of datagrams with their expected results. See testdata/README.md.
type vector struct {
	Reason    string `json:"why"`
	Sender    side   `json:"sender"`
	Receiver  side   `json:"receiver"`
	Datagrams []step `json:"datagrams"`
}

// A side holds the inputs and the derived keys of the sender or the receiver.
type side struct {
	Cluster          hexBytes `json:"cluster"`
	Epoch            uint64   `json:"epoch"`
	Secret           hexBytes `json:"epoch_secret"`
	AgreementPrivate hexBytes `json:"own_agreement_private_key"`
	AgreementPublic  hexBytes `json:"peer_agreement_public_key"`
	SenderKey        hexBytes `json:"sender_key"`
	SenderBoot       hexBytes `json:"sender_boot"`
	ReceiverKey      hexBytes `json:"receiver_key"`
	ReceiverBoot     hexBytes `json:"receiver_boot"`

	Agreement hexBytes `json:"agreement"`
	HeaderKey hexBytes `json:"door_key"`
	Hint      hexBytes `json:"hint"`
}

// A step is one datagram with the values from which it was sealed. The field Reason of the vector describes any
// later modification.
type step struct {
	Type       byte     `json:"type"`
	Counter    uint64   `json:"counter"`
	TrafficKey hexBytes `json:"traffic_key"`
	Plaintext  hexBytes `json:"plaintext"`
	Datagram   hexBytes `json:"datagram"`

	Outcome string   `json:"outcome"` // name of a Drop
	Payload hexBytes `json:"payload,omitempty"`
}

// hexBytes is a byte slice that is encoded in hexadecimal.
type hexBytes []byte

func (b hexBytes) MarshalText() ([]byte, error) { return []byte(hex.EncodeToString(b)), nil }

func (b *hexBytes) UnmarshalText(digits []byte) (err error) {
	*b, err = hex.DecodeString(string(digits))
	return err
}

// A scene holds the keys of both nodes as one side sees them. A scenario may change the scene of either side.
type scene struct {
	conversation
	alice, bob agreementKeys
}

type agreementKeys struct{ privateKey, publicKey [32]byte }

func agreementOf(seed byte) agreementKeys {
	private := mustAgreementKey(fillBytes[[32]byte](seed))
	return agreementKeys{[32]byte(private.Bytes()), [32]byte(private.PublicKey().Bytes())}
}

func mustAgreementKey(raw [32]byte) *ecdh.PrivateKey {
	key, err := ecdh.X25519().NewPrivateKey(raw[:])
	if err != nil {
		panic(err)
	}
	return key
}

func signingKeyOf(seed byte) [32]byte {
	private := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize))
	return [32]byte(private.Public().(ed25519.PublicKey))
}

func newScene() scene {
	s := scene{alice: agreementOf(0xa2), bob: agreementOf(0xb2)}
	s.cluster, s.epoch, s.secret = fillBytes[[32]byte](0xc1), 7, fillBytes[plainSecret](0xee)
	s.conversation.alice = Party{signingKeyOf(0xa1), fillBytes[[16]byte](0xa0)}
	s.conversation.bob = Party{signingKeyOf(0xb1), fillBytes[[16]byte](0xb0)}
	return s
}

// reference returns a reference sender that uses these X25519 keys.
func (s scene) reference(private, public [32]byte) reference {
	peer, err := ecdh.X25519().NewPublicKey(public[:])
	if err != nil {
		panic(err)
	}
	shared, err := mustAgreementKey(private).ECDH(peer)
	if err != nil {
		panic(err)
	}
	c := s.conversation
	c.sharedSecret = [32]byte(shared)
	return c.reference()
}

func (s scene) asSender() reference { return s.reference(s.alice.privateKey, s.bob.publicKey) }

func (s scene) side(private, public [32]byte) side {
	r := s.reference(private, public)
	_, hint := r.secretAndHint()
	c := &s.conversation
	return side{
		Cluster: c.cluster[:], Epoch: c.epoch, Secret: c.secret[:],
		AgreementPrivate: private[:], AgreementPublic: public[:],
		SenderKey: c.alice.Key[:], SenderBoot: c.alice.Boot[:],
		ReceiverKey: c.bob.Key[:], ReceiverBoot: c.bob.Boot[:],
		Agreement: r.sharedSecret[:], HeaderKey: r.headerKey(), Hint: hint,
	}
}

// A scenario describes how to generate one vector.
type scenario struct {
	name, purpose    string
	sender, receiver func(*scene) // changes the scene of that side; may be nil
	steps            func(reference) []step
}

func (s scenario) vector() vector {
	sender, receiver := newScene(), newScene()
	if s.sender != nil {
		s.sender(&sender)
	}
	if s.receiver != nil {
		s.receiver(&receiver)
	}
	return vector{
		Reason:    s.purpose,
		Sender:    sender.side(sender.alice.privateKey, sender.bob.publicKey),
		Receiver:  receiver.side(receiver.bob.privateKey, receiver.alice.publicKey),
		Datagrams: s.steps(sender.asSender()),
	}
}

// sealStep returns a step with a correctly sealed datagram.
func sealStep(r reference, outcome Drop, packet byte, counter uint64, plaintext []byte) step {
	s := step{
		Type: packet, Counter: counter, TrafficKey: r.trafficKey(counter), Plaintext: plaintext,
		Datagram: r.datagram(packet, counter, plaintext), Outcome: outcome.String(),
	}
	if outcome == Accepted {
		s.Payload, _ = wire.ParsePlaintext(plaintext)
	}
	return s
}

// sealWithKey returns a step whose datagram is sealed with the wrong traffic key.
func sealWithKey(r reference, key []byte, counter uint64, plaintext []byte) step {
	s := sealStep(r, DropSeal, 1, counter, plaintext)
	gcm, err := cipher.NewGCM(mustAES(key))
	if err != nil {
		panic(err)
	}
	nonce := binary.BigEndian.AppendUint64([]byte{0, 0, 0, 0}, counter)
	s.Datagram, s.TrafficKey = gcm.Seal(s.Datagram[:16:16], nonce, plaintext, s.Datagram[:16]), key
	return s
}

// modifyStep returns a step whose datagram was modified after sealing.
func modifyStep(s step, outcome Drop, change func(datagram []byte) []byte) step {
	s.Datagram, s.Outcome, s.Payload = change(bytes.Clone(s.Datagram)), outcome.String(), nil
	return s
}

func flip(at int) func([]byte) []byte {
	return func(d []byte) []byte {
		d[(at+len(d))%len(d)] ^= 1
		return d
	}
}

// modifyHeader returns a function that decrypts the header of a datagram, changes it and encrypts it again.
func modifyHeader(r reference, change func(block []byte)) func([]byte) []byte {
	return func(d []byte) []byte {
		headerCipher := mustAES(r.headerKey())
		headerCipher.Decrypt(d, d[:16])
		change(d[:16])
		headerCipher.Encrypt(d, d[:16])
		return d
	}
}

// scenarios returns all scenarios. The failures come first, in the order of the checks that reject them.
func scenarios() []scenario {
	short, long := padPayload([]byte("a short payload")), padPayload(bytes.Repeat([]byte("z"), 1182))
	one := func(outcome Drop, packet byte, counter uint64, plaintext []byte) func(reference) []step {
		return func(r reference) []step { return []step{sealStep(r, outcome, packet, counter, plaintext)} }
	}
	damaged := func(outcome Drop, change func([]byte) []byte) func(reference) []step {
		return func(r reference) []step {
			return []step{modifyStep(sealStep(r, Accepted, 1, 0, short), outcome, change)}
		}
	}
	withHeader := func(outcome Drop, change func([]byte)) func(reference) []step {
		return func(r reference) []step {
			return []step{modifyStep(sealStep(r, Accepted, 1, 0, short), outcome, modifyHeader(r, change))}
		}
	}
	withPlaintext := func(change func([]byte) []byte) func(reference) []step {
		return one(DropPlaintext, 1, 0, change(bytes.Clone(short)))
	}
	withoutAgreement := func(r reference) reference {
		r.sharedSecret = [32]byte{}
		return r
	}
	return []scenario{
		{name: "nothing", purpose: "a datagram without a byte", steps: damaged(DropSize, func([]byte) []byte { return []byte{} })},
		{name: "short-by-a-byte", purpose: "the last byte is missing", steps: damaged(DropSize, func(d []byte) []byte { return d[:63] })},
		{name: "long-by-a-byte", purpose: "a zero more", steps: damaged(DropSize, func(d []byte) []byte { return append(d, 0) })},
		{name: "over-the-largest", purpose: "a step more than the largest datagram has", steps: func(r reference) []step {
			return []step{modifyStep(sealStep(r, Accepted, 1, 0, long), DropSize, func(d []byte) []byte { return append(d, make([]byte, 64)...) })}
		}},
		{name: "stranger", purpose: "64 bytes of chance", steps: damaged(DropHeader, func(d []byte) []byte {
			rand.NewChaCha8([32]byte{8}).Read(d)
			return d
		})},
		{name: "damaged-door", purpose: "one bit of the door is flipped", steps: damaged(DropHeader, flip(0))},
		{name: "check", purpose: "the last check byte of the door is 1", steps: withHeader(DropHeader, func(block []byte) { block[15] = 1 })},
		{name: "unknown-type", purpose: "type 99", steps: one(DropHeader, 99, 0, short)},
		{name: "type-zero", purpose: "type 0", steps: one(DropHeader, 0, 0, short)},
		{name: "other-epoch", purpose: "the receiver holds epoch 8", receiver: func(s *scene) { s.epoch = 8 }, steps: one(DropHeader, 1, 0, short)},
		{name: "other-secret", purpose: "the receiver holds another secret for this epoch",
			receiver: func(s *scene) { s.secret[0]++ }, steps: one(DropHeader, 1, 0, short)},
		{name: "other-node", purpose: "it reaches another node", receiver: func(s *scene) { s.conversation.bob.Key = signingKeyOf(0xd1) },
			steps: one(DropHeader, 1, 0, short)},
		{name: "other-cluster", purpose: "it reaches another cluster", receiver: func(s *scene) { s.cluster[0]++ }, steps: one(DropHeader, 1, 0, short)},
		{name: "reflected", purpose: "it comes back to the node that sealed it, which has a receiver for the other direction",
			receiver: func(s *scene) {
				s.conversation.alice, s.conversation.bob = s.conversation.bob, s.conversation.alice
				s.alice, s.bob = s.bob, s.alice
			}, steps: one(DropHeader, 1, 0, short)},
		{name: "unknown-hint", purpose: "the door names a hint that no peer has",
			steps: withHeader(DropSender, func(block []byte) { block[1] ^= 1 })},
		{name: "receiver-restarted", purpose: "the receiver's boot nonce is new",
			receiver: func(s *scene) { s.conversation.bob.Boot[0]++ }, steps: one(DropSender, 1, 0, short)},
		{name: "sender-restarted", purpose: "the receiver knows of a new boot nonce of the sender",
			receiver: func(s *scene) { s.conversation.alice.Boot[0]++ }, steps: one(DropSender, 1, 0, short)},
		{name: "sender-set-up-anew", purpose: "the receiver knows of another signing key of the sender",
			receiver: func(s *scene) { s.conversation.alice.Key = signingKeyOf(0xd1) }, steps: one(DropSender, 1, 0, short)},
		{name: "other-agreement", purpose: "a member seals in the name of another: with its own agreement key",
			sender: func(s *scene) { s.alice = agreementOf(0xd2) }, steps: one(DropSender, 1, 0, short)},
		{name: "beyond-last", purpose: "a counter that no key may use", steps: one(DropReplay, 1, 1<<32, short)},
		{name: "largest-counter", purpose: "the largest counter that a door holds",
			steps: withHeader(DropReplay, func(block []byte) { copy(block[7:12], bytes.Repeat([]byte{0xff}, 5)) })},
		{name: "stolen-hint", purpose: "who has the epoch secret and a hint, and not the agreement, seals with an agreement of zeros",
			steps: func(r reference) []step { return []step{sealWithKey(r, withoutAgreement(r).trafficKey(0), 0, short)} }},
		{name: "other-type", purpose: "a member puts type 3 into the door of another's datagram",
			steps: withHeader(DropSeal, func(block []byte) { block[0] = 3 })},
		{name: "other-counter", purpose: "a member puts counter 1 into the door of another's datagram",
			steps: withHeader(DropSeal, func(block []byte) { block[11] = 1 })},
		{name: "damaged-body", purpose: "one bit behind the door is flipped", steps: damaged(DropSeal, flip(20))},
		{name: "damaged-tag", purpose: "one bit of the tag is flipped", steps: damaged(DropSeal, flip(-1))},
		{name: "short-by-a-step", purpose: "the last 64 bytes are missing", steps: func(r reference) []step {
			return []step{modifyStep(sealStep(r, Accepted, 1, 0, long), DropSeal, func(d []byte) []byte { return d[:len(d)-64] })}
		}},
		{name: "long-by-a-step", purpose: "64 zeros behind the tag",
			steps: damaged(DropSeal, func(d []byte) []byte { return append(d, make([]byte, 64)...) })},
		{name: "earlier-key", purpose: "a counter of the second key, sealed with the first",
			steps: func(r reference) []step { return []step{sealWithKey(r, r.trafficKey(0), 1<<30, short)} }},
		{name: "later-key", purpose: "a counter of the first key, sealed with the second",
			steps: func(r reference) []step { return []step{sealWithKey(r, r.trafficKey(1<<30), 0, short)} }},
		{name: "padding", purpose: "the last byte of the padding is 1", steps: withPlaintext(flip(-1))},
		{name: "extra-step", purpose: "64 bytes more padding than needed",
			steps: withPlaintext(func(p []byte) []byte { return append(p, make([]byte, 64)...) })},
		{name: "length-beyond", purpose: "a length that ends a byte behind the plaintext",
			steps: withPlaintext(func(p []byte) []byte { p[1] = 31; return p })},
		{name: "replay", purpose: "a datagram comes twice", steps: func(r reference) []step {
			return []step{sealStep(r, Accepted, 1, 0, short), sealStep(r, DropReplay, 1, 0, short)}
		}},
		{name: "behind-the-window", purpose: "8,192 counters behind the newest is too late, 8,191 is not", steps: func(r reference) []step {
			return []step{sealStep(r, Accepted, 1, 8192, short), sealStep(r, DropReplay, 1, 0, short), sealStep(r, Accepted, 1, 1, short)}
		}},
		{name: "forged-counter", purpose: "a forged datagram uses up no counter: the genuine one opens after it", steps: func(r reference) []step {
			genuine := sealStep(r, Accepted, 1, 5, short)
			return []step{modifyStep(genuine, DropSeal, flip(-1)), genuine}
		}},
		{name: "forged-generation", purpose: "a forged datagram of the last key costs the receiver none of the others", steps: func(r reference) []step {
			return []step{modifyStep(sealStep(r, Accepted, 1, 3<<30, short), DropSeal, flip(-1)), sealStep(r, Accepted, 1, 0, short)}
		}},
		{name: "wrong-plaintext-uses-its-counter", purpose: "the peer sealed it, so its counter is used, though the padding is wrong",
			steps: func(r reference) []step {
				return []step{sealStep(r, DropPlaintext, 1, 0, flip(-1)(bytes.Clone(short))), sealStep(r, DropReplay, 1, 0, short)}
			}},

		{name: "short", purpose: "one step", steps: one(Accepted, 1, 0, short)},
		{name: "empty", purpose: "no payload at all", steps: one(Accepted, 2, 1, padPayload(nil))},
		{name: "largest", purpose: "1182 bytes of payload fill 1216", steps: one(Accepted, 3, 2, long)},
		{name: "path-challenge", purpose: "token 0102030405060708, the first try", steps: one(Accepted, 5, 3,
			padPayload(wire.Challenge{Token: [8]byte{1, 2, 3, 4, 5, 6, 7, 8}}.Append(nil)))},
		{name: "next-key", purpose: "the first counter of the second key", steps: one(Accepted, 1, 1<<30, short)},
		{name: "last-counter", purpose: "the last counter there is", steps: one(Accepted, 1, 1<<32-1, short)},
		{name: "out-of-order", purpose: "datagrams overtake each other, also where the key changes", steps: func(r reference) []step {
			return []step{sealStep(r, Accepted, 1, 1<<30+1, short), sealStep(r, Accepted, 1, 1<<30-1, short), sealStep(r, Accepted, 1, 1<<30, short)}
		}},
	}
}

func TestVectors(t *testing.T) {
	files := make(map[string]bool)
	failures := 0
	for _, s := range scenarios() {
		v := s.vector()
		path := filepath.Join("testdata", s.name+".json")
		files[path] = true
		if v.isInvalid() {
			failures++
		}
		written, err := json.MarshalIndent(v, "", "\t")
		if err != nil {
			t.Fatal(err)
		}
		written = append(written, '\n')
		if *update {
			if err := os.WriteFile(path, written, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		file, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(file, written) {
			t.Errorf("%s: this code would write\n%s\ninstead of\n%s", path, written, file)
		}
		var read vector
		if err := json.NewDecoder(strings.NewReader(string(file))).Decode(&read); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		read.check(t, path)
	}
	if successes := len(files) - failures; failures <= successes {
		t.Errorf("%d vectors with a failure and %d without: what must not open is the point", failures, successes)
	}
	found, err := filepath.Glob("testdata/*.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range found {
		if !files[path] {
			t.Errorf("%s is no vector of this code", path)
		}
	}
}

func (v vector) isInvalid() bool {
	for _, s := range v.Datagrams {
		if s.Outcome != Accepted.String() {
			return true
		}
	}
	return false
}

// conversation returns a conversation with the parameters of this side.
func (s side) conversation(t *testing.T) *conversation {
	return newConversation(t, func(c *conversation) {
		c.cluster, c.epoch = [32]byte(s.Cluster), s.Epoch
		c.secret, c.sharedSecret = plainSecret(s.Secret), [32]byte(s.Agreement)
		c.alice = Party{[32]byte(s.SenderKey), [16]byte(s.SenderBoot)}
		c.bob = Party{[32]byte(s.ReceiverKey), [16]byte(s.ReceiverBoot)}
	})
}

// check opens the datagrams with a receiver that is built only from the vector. It also checks that Sender
// produces each accepted datagram.
func (v vector) check(t *testing.T, path string) {
	sender, receiver := v.Sender.conversation(t).sender, v.Receiver.conversation(t).inbox
	for i, s := range v.Datagrams {
		opened, drop := receiver.Open(s.Datagram, nil)
		if drop.String() != s.Outcome || !bytes.Equal(opened.Payload, s.Payload) {
			t.Errorf("%s, datagram %d: got %v with %x, want %s with %x", path, i, drop, opened.Payload, s.Outcome, s.Payload)
		}
		if drop != Accepted {
			continue
		}
		sender.counter = s.Counter
		again, err := sender.sealDatagram(nil, wire.PacketType(s.Type), s.Payload, skipNothing)
		if sender.chain.keyCount > generationOf(s.Counter)+1 {
			continue // a Sender cannot return to an earlier key generation
		}
		if err != nil || !bytes.Equal(again, s.Datagram) {
			t.Errorf("%s, datagram %d: got %x (%v), want %x", path, i, again, err, s.Datagram)
		}
	}
}
