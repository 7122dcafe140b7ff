package pki

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"

	"github.com/secgossip/secgossip/internal/parse/textfile"
)

const (
	pemCertificate = "CERTIFICATE"
	pemBegin       = "-----BEGIN "
)

// Limits of a PEM file of certificates. 16 certificates of 2 KiB take 44 KiB in base64.
const (
	maxCertificates = 16
	maxPEM          = 64 << 10
)

// EncodeCertificates converts DER certificates to PEM.
func EncodeCertificates(certs [][]byte) []byte {
	var out []byte
	for _, raw := range certs {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: pemCertificate, Bytes: raw})...)
	}
	return out
}

// ParseCertificates parses 1 to 16 certificates from PEM without verifying them. It tolerates the text
// encodings and line ends of common editors, and text around the blocks. Unlike other PEM readers, it returns
// an error for a block that is damaged, truncated or not a certificate. So no certificate in a file is
// silently skipped.
func ParseCertificates(text []byte) ([]*x509.Certificate, error) {
	if len(text) > maxPEM {
		return nil, fmt.Errorf("%d bytes of certificates, the limit is %d", len(text), maxPEM)
	}
	text, err := textfile.Decode(text)
	if err != nil {
		return nil, err
	}
	text = textfile.TrimLines(text)
	var certs []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case block.Type != pemCertificate:
			return nil, fmt.Errorf("a PEM block is %q, want only %q", block.Type, pemCertificate)
		case len(block.Headers) != 0:
			return nil, fmt.Errorf("certificate %d: its PEM block has a header", len(certs)+1)
		case len(certs) == maxCertificates:
			return nil, fmt.Errorf("more than %d certificates", maxCertificates)
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("certificate %d: %w", len(certs)+1, err)
		}
		certs = append(certs, cert)
	}
	switch begun := bytes.Count(text, []byte(pemBegin)); {
	case begun == 0:
		return nil, errors.New("no certificate in PEM")
	case begun != len(certs):
		return nil, fmt.Errorf("%d of %d PEM blocks are invalid: a line or its line end is damaged or missing",
			begun-len(certs), begun)
	case endsInHeader(text):
		return nil, errors.New("the last PEM block is cut off")
	}
	return certs, nil
}

// endsInHeader reports whether text was cut off in the first line of a block.
func endsInHeader(text []byte) bool {
	last := text[bytes.LastIndexByte(text, '\n')+1:]
	return len(last) > 0 && bytes.HasPrefix([]byte(pemBegin), last)
}
