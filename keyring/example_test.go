package keyring_test

import (
	"crypto"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log"

	"github.com/secgossip/secgossip/keyring"
)

// Sign with a key in locked memory, and wipe the key.
func Example() {
	key, err := keyring.NewSigningKey()
	if err != nil {
		log.Fatal(err)
	}
	message := []byte("hello")
	signature, err := key.Sign(nil, message, crypto.Hash(0))
	fmt.Println(ed25519.Verify(key.Public().(ed25519.PublicKey), message, signature), err)

	key.Destroy()
	_, err = key.Sign(nil, message, crypto.Hash(0))
	fmt.Println(errors.Is(err, keyring.ErrDestroyed))
	// Output:
	// true <nil>
	// true
}
