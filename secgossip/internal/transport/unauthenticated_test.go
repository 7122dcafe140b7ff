package transport

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/test/memnet"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// readResult holds the bytes, error and duration of readUntilClosed.
type readResult struct {
	bytes    []byte
	err      error
	duration time.Duration
}

// readUntilClosed reads from conn until the peer closes it or a read fails.
func readUntilClosed(conn net.Conn) readResult {
	start := time.Now()
	got, err := io.ReadAll(conn)
	return readResult{bytes: got, err: err, duration: time.Since(start)}
}

func isTimeout(err error) bool {
	var netErr net.Error
	return errors.As(err, &netErr) && netErr.Timeout()
}

// Threats N07, N08, N10: without a valid, current preamble, a peer gets no byte and is disconnected within
// preambleTimeout.
func TestPeerWithoutAValidPreambleGetsNoByte(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		b := c.node("b").start()
		foreign := newCluster(t, "demo")
		sameKey := newCluster(t, "demo")
		sameKey.preambleKey = c.preambleKey
		elsewhere := c.node("d")
		now := time.Now()
		hello := clientHello(t)
		for claim, test := range map[string]struct {
			says  []byte
			after time.Duration
		}{
			"nothing":                             {nil, preambleTimeout},
			"one byte":                            {[]byte{0}, preambleTimeout},
			"half a preamble":                     {b.validPreamble()[:16], preambleTimeout},
			"all but the last byte of a preamble": {b.validPreamble()[:wire.PreambleSize-1], preambleTimeout},
			"31 zeros":                            {make([]byte, 31), preambleTimeout},
			"32 zeros":                            {make([]byte, 32), 0},
			"much junk":                           {bytes.Repeat([]byte{0xff}, 60_000), 0},
			"TLS at once":                         {hello, 0},
			"HTTP":                                {[]byte("GET / HTTP/1.1\r\nHost: 203.0.113.1\r\n\r\n"), 0},
			"a memberlist push/pull":              {append([]byte{6}, make([]byte, 100)...), 0},
			"an old preamble":                     {c.newPreambleFor(b, now.Add(-wire.PreambleTolerance-time.Second)), 0},
			"a preamble of the future":            {c.newPreambleFor(b, now.Add(wire.PreambleTolerance+time.Hour)), 0},
			"a preamble of 1970":                  {c.newPreambleFor(b, time.Unix(0, 0)), 0},
			"a preamble of a foreign cluster":     {foreign.newPreambleFor(b, now), 0},
			"the same key, another cluster":       {sameKey.newPreambleFor(b, now), 0},
			"a preamble for another node":         {append(c.newPreambleFor(elsewhere, now), hello...), 0},
			"a wrong preamble and then TLS":       {append(foreign.newPreambleFor(b, now), hello...), 0},
		} {
			before := b.Counters()
			conn := dialFrom(t, c, "198.51.100.66", b)
			conn.Write(test.says)
			got := readUntilClosed(conn)
			conn.Close()
			if len(got.bytes) != 0 || isTimeout(got.err) || got.duration != test.after {
				t.Errorf("%s: got %x, %v after %v; want a close after %v", claim, got.bytes, got.err, got.duration, test.after)
			}
			synctest.Wait()
			want := map[string]uint64{"strangers_dropped": 1}
			switch claim {
			case "an old preamble", "a preamble of the future", "a preamble of 1970":
				want["knocks_untimely"] = 1
			}
			b.wantCounts(claim, before, want)
			b.wantNoEffect(claim)
		}
	})
}

// Sending one byte a second does not extend the timeout.
func TestSlowPreambleIsCutOff(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		b := c.node("b").start()
		conn := dialFrom(t, c, "198.51.100.66", b)
		go func() {
			for _, one := range b.validPreamble() {
				conn.Write([]byte{one})
				time.Sleep(time.Second)
			}
		}()
		if got := readUntilClosed(conn); got.duration != preambleTimeout || len(got.bytes) != 0 {
			t.Errorf("closed after %v with %x", got.duration, got.bytes)
		}
		conn.Close()
		time.Sleep(time.Minute)
	})
}

// Threats N08, N13: the peer sends a valid preamble, but cannot authenticate as a node.
func TestPreambleWithoutAValidCertificateIsRejected(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		b := c.node("b").start()
		foreign, foreignNet := newCluster(t, "demo"), c.net
		foreign.net = foreignNet
		x := foreign.node("x")
		late := c.node("late")
		request, at := nodeRequest(late)
		time.Sleep(time.Hour)
		synctest.Wait() // the summary of rejected traffic runs at the same instant
		request.Life = 5 * time.Minute
		late.identity = must(c.root.Node(request, at.Add(30*time.Minute)))(t)
		_, clientKey, _ := ed25519.GenerateKey(nil)
		client := must(c.root.Client(pki.ClientRequest{Name: "client", SigningKey: clientKey.Public().(ed25519.PublicKey)}, time.Now()))(t)
		_, thief, _ := ed25519.GenerateKey(nil)
		own := &tls.Certificate{Certificate: c.node("own").identity.Chain, PrivateKey: thief}
		selfSigned := selfSignedNode(t, "demo", "b")

		junk := func(says []byte) func(net.Conn) readResult {
			return func(conn net.Conn) readResult {
				conn.Write(says)
				return readUntilClosed(conn)
			}
		}
		shake := func(config *tls.Config, cert *tls.Certificate) func(net.Conn) readResult {
			return func(conn net.Conn) readResult {
				config.InsecureSkipVerify = true
				if cert != nil {
					config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }
				}
				start := time.Now()
				secure := tls.Client(conn, config)
				// In TLS 1.3, the client's handshake ends before the server verifies the client.
				if err := secure.Handshake(); err != nil {
					return readResult{err: err, duration: time.Since(start)}
				}
				secure.Write([]byte("what an unauthenticated peer says"))
				return readUntilClosed(secure)
			}
		}
		modern := func() *tls.Config { return &tls.Config{MinVersion: tls.VersionTLS13} }
		for claim, test := range map[string]struct {
			attempt func(net.Conn) readResult
			after   time.Duration
			shakes  bool
		}{
			"silence":                          {junk(nil), handshakeTimeout, false},
			"half a hello":                     {junk(clientHello(t)[:100]), handshakeTimeout, false},
			"a hello and silence":              {junk(clientHello(t)), handshakeTimeout, false},
			"junk":                             {junk(bytes.Repeat([]byte{0xff}, 1000)), 0, false},
			"a second preamble":                {junk(b.validPreamble()), 0, false},
			"a plaintext push/pull":            {junk(append([]byte{6}, make([]byte, 100)...)), 0, false},
			"TLS 1.2":                          {shake(&tls.Config{MaxVersion: tls.VersionTLS12}, nil), 0, true},
			"no certificate":                   {shake(modern(), nil), 0, true},
			"a client's certificate":           {shake(modern(), &tls.Certificate{Certificate: client.Chain, PrivateKey: clientKey}), 0, true},
			"a foreign node's certificate":     {shake(modern(), must(x.certificate())(t)), 0, true},
			"an expired certificate":           {shake(modern(), must(late.certificate())(t)), 0, true},
			"a certificate without its key":    {shake(modern(), own), 0, true},
			"a certificate signed by itself":   {shake(modern(), selfSigned), 0, true},
			"the root's certificate as a leaf": {shake(modern(), &tls.Certificate{Certificate: [][]byte{rootDER(t, c)}, PrivateKey: thief}), 0, true},
		} {
			before := b.Counters()
			conn := dialFrom(t, c, "198.51.100.66", b)
			conn.Write(b.validPreamble())
			start := time.Now()
			got := test.attempt(conn)
			conn.Close()
			if took := time.Since(start); isTimeout(got.err) || took != test.after {
				t.Errorf("%s: %v after %v, want the end after %v", claim, got.err, took, test.after)
			}
			if test.shakes && (got.err == nil || len(got.bytes) != 0) {
				t.Errorf("%s: after the handshake it got %x, %v; want only an error", claim, got.bytes, got.err)
			}
			synctest.Wait()
			b.wantCounts(claim, before, map[string]uint64{"strangers_dropped": 1})
			b.wantNoEffect(claim)
		}
		if got := b.roster.Peers(); len(got) != 1 {
			t.Errorf("b now knows %d nodes", len(got))
		}
	})
}

// selfSignedNode returns a self-signed certificate with the fields of a valid node certificate.
func selfSignedNode(t *testing.T, name, node pki.Name) *tls.Certificate {
	t.Helper()
	other := newCluster(t, name)
	_, key, _ := ed25519.GenerateKey(nil)
	issued := must(other.root.Node(pki.NodeRequest{Name: node, SigningKey: key.Public().(ed25519.PublicKey), AgreementKey: [32]byte{9}}, time.Now()))(t)
	template := must(x509.ParseCertificate(issued.Chain[0]))(t)
	return &tls.Certificate{Certificate: [][]byte{must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))(t)}, PrivateKey: key}
}

func rootDER(t *testing.T, c *cluster) []byte {
	t.Helper()
	return must(pki.ParseCertificates(c.bundle))(t)[0].Raw
}

// clientHello returns the first flight of a TLS 1.3 handshake.
func clientHello(t *testing.T) []byte {
	t.Helper()
	here, there := net.Pipe()
	defer there.Close()
	go tls.Client(here, &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13}).Handshake()
	buffer := make([]byte, 4096)
	n, err := there.Read(buffer)
	if err != nil {
		t.Fatal(err)
	}
	return buffer[:n]
}

var _ Network = (*memnet.Host)(nil)
