package pki

import (
	"bytes"
	"encoding/pem"
	"strings"
	"testing"
)

func TestCertificatesSurvivePEM(t *testing.T) {
	c := newCluster(t, "prod", seedRoot)
	for n := 1; n <= maxCertificates; n++ {
		var in [][]byte
		for range n {
			in = append(in, c.rootDER)
		}
		certs, err := ParseCertificates(EncodeCertificates(in))
		if err != nil || len(certs) != n {
			t.Errorf("%d certificates: got %d, %v", n, len(certs), err)
		}
	}
}

// People copy certificates through editors, email and secret stores.
func TestCertificatesReadHoweverTheyWereSaved(t *testing.T) {
	c := newCluster(t, "prod", seedRoot)
	good := string(EncodeCertificates([][]byte{c.rootDER, c.issuerDER}))
	for name, text := range map[string]string{
		"byte-order mark":      "\uFEFF" + good,
		"joined with marks":    "\uFEFF" + strings.Replace(good, "-----\n-----", "-----\n\uFEFF-----", 1),
		"no last newline":      strings.TrimSuffix(good, "\n"),
		"Windows line ends":    strings.ReplaceAll(good, "\n", "\r\n"),
		"carriage returns":     strings.ReplaceAll(good, "\n", "\r"),
		"UTF-16":               utf16Text(good),
		"newlines around":      "\n\n" + good + "\n\n",
		"an empty line":        strings.Replace(good, "-----\n-----", "-----\n\n-----", 1),
		"text around":          "subject=root of prod\n" + strings.Replace(good, "-----\n-----", "-----\nthe issuer:\n-----", 1) + "that is all",
		"a rule as a remark":   "---------- prod ----------\n" + good + "----------\n",
		"indented":             "  " + strings.ReplaceAll(good, "\n", "\n  "),
		"blanks at line ends":  strings.ReplaceAll(good, "\n", " \t\n"),
		"another length of it": strings.ReplaceAll(good, "\nMII", "\nM\nII"),
	} {
		certs, err := ParseCertificates([]byte(text))
		if err != nil || len(certs) != 2 || !bytes.Equal(certs[0].Raw, c.rootDER) || !bytes.Equal(certs[1].Raw, c.issuerDER) {
			t.Errorf("%s: got %d certificates, %v", name, len(certs), err)
		}
	}
}

// utf16Text encodes ASCII text as UTF-16, as some Windows programs save it.
func utf16Text(text string) string {
	var out strings.Builder
	out.WriteString("\xff\xfe")
	for _, c := range []byte(text) {
		out.Write([]byte{c, 0})
	}
	return out.String()
}

// No damaged block is skipped, and no other type of block is allowed.
func TestDamagedPEMIsRefused(t *testing.T) {
	c := newCluster(t, "prod", seedRoot)
	good := EncodeCertificates([][]byte{c.rootDER, c.issuerDER})
	block := func(b pem.Block) []byte { return pem.EncodeToMemory(&b) }
	huge := rootTemplate(t)
	huge.setExtension(t, false, make([]byte, maxPEM*3/4), 1, 2, 3, 4)
	var tooMany [][]byte
	for range maxCertificates + 1 {
		tooMany = append(tooMany, c.rootDER)
	}
	for name, text := range map[string][]byte{
		"nothing":             nil,
		"white space":         []byte("\n"),
		"DER":                 c.rootDER,
		"a zero byte behind":  append(bytes.Clone(good), 0),
		"one long line":       []byte("-----BEGIN CERTIFICATE-----\n" + strings.ReplaceAll(string(good), "\n", "")),
		"a damaged first":     bytes.Replace(good, []byte("MII"), []byte("M!I"), 1),
		"half a block before": append([]byte("-----BEGIN CERTIFICATE-----\nMII\n"), good...),
		"a header":            block(pem.Block{Type: pemCertificate, Headers: map[string]string{"Proc-Type": "4"}, Bytes: c.rootDER}),
		"a private key":       append(bytes.Clone(good), block(pem.Block{Type: "PRIVATE KEY", Bytes: []byte{1}})...),
		"trusted certificate": block(pem.Block{Type: "TRUSTED CERTIFICATE", Bytes: c.rootDER}),
		"no certificate":      block(pem.Block{Type: pemCertificate, Bytes: []byte("not DER")}),
		"empty block":         block(pem.Block{Type: pemCertificate}),
		"DER with a tail":     block(pem.Block{Type: pemCertificate, Bytes: append(bytes.Clone(c.rootDER), 0)}),
		"too many":            EncodeCertificates(tooMany),
		"too long":            EncodeCertificates([][]byte{huge.signCertificate(t)}),
	} {
		if certs, err := ParseCertificates(text); err == nil {
			t.Errorf("%s: got %d certificates, want an error", name, len(certs))
		}
	}
	for n := range len(good) - 1 { // the last newline may be missing
		// A cut between the two certificates leaves a valid file.
		if first := len(EncodeCertificates([][]byte{c.rootDER})); n == first || n == first-1 {
			continue
		}
		if _, err := ParseCertificates(good[:n]); err == nil {
			t.Errorf("%d of %d bytes: accepted", n, len(good))
		}
	}
}

// ParseCertificates returns at least as many certificates as encoding/pem finds.
func FuzzParseCertificatesSkipsNoBlock(f *testing.F) {
	c := newCluster(f, "prod", seedRoot)
	f.Add(EncodeCertificates([][]byte{c.rootDER}))
	f.Add(EncodeCertificates([][]byte{c.rootDER, c.issuerDER}))
	f.Add([]byte("-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		certs, err := ParseCertificates(text)
		if err != nil {
			return
		}
		var raw [][]byte
		for _, cert := range certs {
			raw = append(raw, cert.Raw)
		}
		plain := EncodeCertificates(raw)
		if again, err := ParseCertificates(plain); err != nil || len(again) != len(certs) {
			t.Errorf("%q: written plainly it does not read back: %v", text, err)
		}
		if trust, err := ParseBundle(text); err == nil {
			if again, err := ParseBundle(plain); err != nil || again.Cluster() != trust.Cluster() {
				t.Errorf("a bundle does not read back: %v", err)
			}
		}
		var found int
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			found++
		}
		if found > len(certs) {
			t.Errorf("%q: another reader finds %d certificates, and we %d", text, found, len(certs))
		}
	})
}
