package keyring

import (
	"bytes"
	"encoding/base64"
	"encoding/pem"
	"fmt"

	"github.com/secgossip/secgossip/internal/parse/textfile"
)

// A stored private key is PKCS #8 (RFC 8410, section 7) in PEM. For both key types, that is a fixed 16-byte
// prefix and the 32-byte key, or 119 bytes of text. This file builds the text in locked memory, because
// crypto/x509 would use the heap and import package net.
const (
	signingPrefix   = "\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20"
	agreementPrefix = "\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x6e\x04\x22\x04\x20"

	pemType   = "PRIVATE KEY"
	pemHeader = "-----BEGIN " + pemType + "-----\n"
	pemFooter = "\n-----END " + pemType + "-----\n"

	seedSize = 32
	derSize  = len(signingPrefix) + seedSize
	pemSize  = len(pemHeader) + derSize/3*4 + len(pemFooter)
)

// encodePEM returns the PEM text, in locked memory, of the key in the first 32 bytes of private.
func encodePEM(private lockedBuffer, prefix string) (lockedBuffer, error) {
	der, err := newLocked(derSize)
	if err != nil {
		return lockedBuffer{}, err
	}
	defer der.wipeAndFree()
	text, err := newLocked(pemSize)
	if err != nil {
		return lockedBuffer{}, err
	}
	copy(der.buffer.Bytes(), prefix)
	if err := private.useLockedBytes(func(raw []byte) error {
		copy(der.buffer.Bytes()[len(prefix):], raw[:seedSize])
		return nil
	}); err != nil {
		text.wipeAndFree()
		return lockedBuffer{}, err
	}
	out := text.buffer.Bytes()
	copy(out, pemHeader)
	base64.StdEncoding.Encode(out[len(pemHeader):], der.buffer.Bytes())
	copy(out[pemSize-len(pemFooter):], pemFooter)
	return text, nil
}

// decodePEM copies the 32-byte key in text to seed. It returns ErrForeign unless text holds exactly one PKCS
// #8 key with the given prefix. The error never quotes the text.
func decodePEM(seed, text []byte, prefix string) error {
	block, rest := pem.Decode(text)
	if block == nil {
		return fmt.Errorf("%w: it holds no PEM block", ErrForeign)
	}
	defer wipeBytes(block.Bytes)
	switch {
	case block.Type != pemType || len(block.Headers) != 0:
		return fmt.Errorf("%w: it does not hold a plain PKCS #8 private key", ErrForeign)
	case bytes.Contains(rest, []byte("-----BEGIN ")):
		return fmt.Errorf("%w: it holds more than one private key", ErrForeign)
	case len(block.Bytes) != derSize || !bytes.HasPrefix(block.Bytes, []byte(prefix)):
		return fmt.Errorf("%w: it does not hold %s", ErrForeign, kindOfKey(prefix))
	}
	copy(seed, block.Bytes[len(prefix):])
	return nil
}

func kindOfKey(prefix string) string {
	if prefix == signingPrefix {
		return "an Ed25519 key"
	}
	return "an X25519 key"
}

func storePEM(path string, l *Locker, encode func() (lockedBuffer, error)) error {
	text, err := encode()
	if err != nil {
		return err
	}
	defer text.wipeAndFree()
	return l.WriteFile(path, text.buffer.Bytes())
}

func loadPEM[K any](path string, l *Locker, parse func([]byte) (*K, error)) (*K, error) {
	text, err := l.readPlaintext(path)
	if err != nil {
		return nil, err
	}
	defer text.wipeAndFree()
	key, err := parse(text.buffer.Bytes())
	if err != nil {
		return nil, withPath(path, err)
	}
	return key, nil
}

// WriteClientKeyFile writes a client's key to path, which must not exist, as PKCS #8 PEM with mode 0600. The
// file is not encrypted, because operators pass it to curl.
func WriteClientKeyFile(path string, k *SigningKey) error {
	text, err := k.pem()
	if err != nil {
		return err
	}
	defer text.wipeAndFree()
	return createSecretFile(path, text.buffer.Bytes())
}

// ReadClientKeyFile reads a client's key that WriteClientKeyFile or "openssl genpkey -algorithm ed25519" wrote. The
// errors are those of CheckSecretFile, ErrDamaged for an empty file, ErrTooLarge, ErrForeign and ErrLockedMemory.
func ReadClientKeyFile(path string) (*SigningKey, error) {
	raw, err := readLocked(path, checkSecret)
	if err != nil {
		return nil, err
	}
	defer raw.wipeAndFree()
	var key *SigningKey
	err = withText(raw.buffer.Bytes(), func(text []byte) (err error) {
		key, err = parseSigningKey(textfile.TrimLines(text))
		return err
	})
	if err != nil {
		return nil, withPath(path, wrapEncodingError(ErrForeign, err))
	}
	return key, nil
}
