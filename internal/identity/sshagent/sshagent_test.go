package sshagent

import (
	"crypto/ed25519"
	"math/rand/v2"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
)

func lineOf(public ed25519.PublicKey) string {
	key, _ := ssh.NewPublicKey(public)
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
}

func TestFileMustHaveExactlyOneKey(t *testing.T) {
	random, want := rand.NewChaCha8([32]byte{1}), make(ed25519.PublicKey, ed25519.PublicKeySize)
	for range 100 {
		random.Read(want)
		line := lineOf(want)
		for _, text := range []string{line, "\uFEFF" + line + " alice@laptop\r\n\r\n", "# mine\n " + line + "\n"} {
			if k, err := parseKey([]byte(text)); err != nil || !want.Equal(k.Public()) {
				t.Fatalf("%q: got %v (%v), want the key", text, k, err)
			}
		}
		for _, text := range []string{line[:int(want[0])%len(line)], line + "\n" + line} {
			if k, err := parseKey([]byte(text)); err == nil {
				t.Fatalf("%q: got %v, want an error", text, k)
			}
		}
	}
}

func FuzzParseKey(f *testing.F) {
	f.Add([]byte(lineOf(make([]byte, ed25519.PublicKeySize))))
	f.Fuzz(func(t *testing.T, text []byte) {
		if k, err := parseKey(text); err == nil {
			if again, err := parseKey(k.Text()); err != nil || !k.Public().(ed25519.PublicKey).Equal(again.Public()) {
				t.Errorf("%q: got %v (%v), want the same key", k.Text(), again, err)
			}
		}
	})
}
