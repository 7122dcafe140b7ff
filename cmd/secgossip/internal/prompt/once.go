package prompt

import (
	"bytes"

	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/keyring"
)

// Once holds a passphrase that several steps of a command need.
type Once struct {
	Ask homedir.Passphrase

	text []byte
}

// Read returns a copy of the passphrase. It asks only at the first call.
func (o *Once) Read() (_ []byte, err error) {
	if o.text == nil {
		o.text, err = o.Ask()
	}
	return bytes.Clone(o.text), err
}

// CheckNew asks for the passphrase, and returns an error if it cannot protect a new key.
func (o *Once) CheckNew() error {
	text, err := o.Read()
	if err != nil {
		return err
	}
	defer clear(text)
	return keyring.CheckNewPassphrase(text)
}

// Wipe erases the passphrase.
func (o *Once) Wipe() { clear(o.text) }
