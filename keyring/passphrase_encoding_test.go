package keyring

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

func TestPassphraseInAnotherEncodingNamesTheEncoding(t *testing.T) {
	const windows1252 = "gr\xfcne \xc4pfel"
	seal := func(passphrase string) []byte {
		locker, err := PassphraseLocker([]byte(passphrase), minWorkFactor)
		if err != nil {
			t.Fatal(err)
		}
		defer locker.Destroy()
		var sealed bytes.Buffer
		if err := locker.Seal(&sealed, []byte("secret")); err != nil {
			t.Fatal(err)
		}
		return sealed.Bytes()
	}
	current, legacy := seal("grüne Äpfel"), seal(windows1252)
	for _, test := range []struct {
		name, text string
		sealed     []byte
		want       error
	}{
		{"Windows-1252", windows1252 + "\r\n", current, ErrPassphrase},
		{"UTF-16 without a mark", "g\x00r\x00\xfc\x00n\x00e\x00 \x00\xc4\x00p\x00", current, ErrPassphrase},
		{"wrong passphrase", "rote Äpfel\n", current, ErrWrongKey},
		{"file that was sealed with the raw bytes", windows1252 + "\n", legacy, nil},
	} {
		locker, err := PassphraseTextLocker([]byte(test.text), minWorkFactor)
		if err != nil {
			t.Fatal(err)
		}
		plaintext, err := locker.decryptFile(test.sealed)
		locker.Destroy()
		if err == nil {
			plaintext.wipeAndFree()
		}
		namesEncoding := err != nil && strings.Contains(err.Error(), "not UTF-8")
		if !errors.Is(err, test.want) || namesEncoding != (test.want == ErrPassphrase) {
			t.Errorf("%s: got %v, want %v", test.name, err, test.want)
		}
	}
}
