package seal

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"testing"
)

// A reference is an independent implementation of the sender. It shares no code with seal and wire, and can
// produce invalid datagrams.
type reference struct {
	sharedSecret, secret [32]byte
	cluster              [32]byte
	epoch                uint64
	sender, receiver     Party
}

func (r reference) headerKey() []byte {
	info := "secgossip/1 door" + string(r.cluster[:]) + string(binary.BigEndian.AppendUint64(nil, r.epoch)) + string(r.receiver.Key[:])
	key, err := hkdf.Key(sha256.New, r.secret[:], nil, info, 32)
	if err != nil {
		panic(err)
	}
	return key
}

func (r reference) secretAndHint() (secret, hint []byte) {
	info := "secgossip/1 traffic" + string(r.cluster[:]) + string(binary.BigEndian.AppendUint64(nil, r.epoch)) +
		string(r.sender.Key[:]) + string(r.receiver.Key[:]) + string(r.sender.Boot[:]) + string(r.receiver.Boot[:])
	out, err := hkdf.Key(sha256.New, append(r.sharedSecret[:], r.secret[:]...), nil, info, 38)
	if err != nil {
		panic(err)
	}
	return out[:32], out[32:]
}

// trafficKey returns the key that seals a counter.
func (r reference) trafficKey(counter uint64) (key []byte) {
	secret, _ := r.secretAndHint()
	for range counter>>30 + 1 {
		out, err := hkdf.Expand(sha256.New, secret, "secgossip/1 key", 64)
		if err != nil {
			panic(err)
		}
		key, secret = out[:32], out[32:]
	}
	return key
}

// datagram seals any plaintext with any type and counter.
func (r reference) datagram(packet byte, counter uint64, plaintext []byte) []byte {
	_, hint := r.secretAndHint()
	counterBytes := binary.BigEndian.AppendUint64(nil, counter)

	header := append([]byte{packet}, hint...)
	header = append(header, counterBytes[3:]...)
	header = append(header, 0, 0, 0, 0)
	mustAES(r.headerKey()).Encrypt(header, header)

	gcm, err := cipher.NewGCM(mustAES(r.trafficKey(counter)))
	if err != nil {
		panic(err)
	}
	nonce := append(make([]byte, 4), counterBytes...)
	return append(header, gcm.Seal(nil, nonce, plaintext, header)...)
}

func mustAES(key []byte) cipher.Block {
	block, err := aes.NewCipher(key)
	if err != nil {
		panic(err)
	}
	return block
}

// padPayload returns the valid plaintext for a payload.
func padPayload(payload []byte) []byte {
	out := binary.BigEndian.AppendUint16(nil, uint16(len(payload)))
	out = append(out, payload...)
	for (16+len(out)+16)%64 != 0 {
		out = append(out, 0)
	}
	return out
}

func TestReferenceImplementationInteroperates(t *testing.T) {
	c := newConversation(t)
	for counter, payload := range [][]byte{nil, []byte("x"), bytes.Repeat([]byte("y"), 1182)} {
		want := c.reference().datagram(1, uint64(counter), padPayload(payload))
		got, err := c.sender.Seal(nil, 1, payload)
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("counter %d: got %x (%v), want %x", counter, got, err, want)
		}
		opened, drop := c.inbox.Open(want, nil)
		if drop != Accepted || !bytes.Equal(opened.Payload, payload) {
			t.Errorf("counter %d: got %q (%v), want %q", counter, opened.Payload, drop, payload)
		}
	}
}
