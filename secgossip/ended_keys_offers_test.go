package secgossip

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// offer holds signed objects of one kind.
type offer struct {
	name                                                      string
	isBackdated                                               bool
	certificates, lists, revocations, records, epochs, values [][]byte
	events, invitations, clientRenewals                       [][]byte
}

// offers returns all that the ended keys can sign.
func (w *endedWorld) offers() []offer {
	t, now, id := w.t, time.Now(), w.root.Trust().Cluster()
	issuers, roots, lists := offer{name: "issuers"}, offer{name: "roots"}, offer{name: "trust lists"}
	for _, by := range w.signers {
		for _, key := range append(w.honestKeys, newKey()) {
			template := w.strangersRoot()
			asIssuer, asRoot := must(template.Issuer("other", publicOf(key), now))(t), must(template.Successor(key, now))(t)[0]
			for _, life := range []time.Duration{time.Minute, pki.IssuerLife} {
				issuers.certificates = append(issuers.certificates, w.signAgain(asIssuer, by, life))
				roots.certificates = append(roots.certificates, w.signAgain(asRoot, by, life))
			}
		}
		if list, err := by.SignTrustList(pki.TrustList{Ended: []pki.ListEntry{pki.KeyEntry(publicOf(w.byA.Signer()))}}, now); err == nil {
			lists.lists = append(lists.lists, list)
		}
	}
	records, requests := offer{name: "identities and records"}, offer{name: "requests of clients"}
	for _, c := range w.clients {
		requests.events = append(requests.events, c.sign("deploy", "evil"))
		renewal := enroll.Renewal{Certificate: c.chain[0], Issuer: slices.Concat(c.chain[1:]...), Token: c.token, IssuedAt: now}
		requests.clientRenewals = append(requests.clientRenewals, must(renewal.Sign(c.key, id))(t))
		requests.invitations = append(requests.invitations, must(rpcauth.SignInvitation(c.key, c.token, id, rpcauth.Invitation{
			Kind: pki.KindNode, Name: "guest", Ends: now.Add(time.Minute),
			Knock: [32]byte{1}, Keeper: [32]byte{1}, Host: publicOf(newKey()),
		}))(t))
	}
	for _, h := range w.nodes {
		records.records = append(records.records, w.recordOf(h))
	}
	all := []offer{issuers, roots, lists, requests, records}
	for i, at := range []time.Time{now.Add(24 * time.Hour), now, w.begin} {
		date := []string{"future", "present", "past"}[i]
		epochs, values := offer{name: date + " epochs"}, offer{name: date + " values"}
		revocations := offer{name: date + " revocations", isBackdated: date == "past"}
		for _, h := range w.nodes {
			epoch := w.announce(h, w.a.node.ledger.State().HighestEpoch+1, at)
			epochs.epochs = append(epochs.epochs, epoch.install.Raw, h.identity.Credential, epoch.use.Raw, h.identity.Credential)
			values.values = append(values.values, must(wire.SignValue(h.identity.Signing, id, wire.Value{
				Name: date, Text: []byte("evil"), Number: 1, Time: at, IssuedAt: at, Keeper: h.name,
				ID: [16]byte{1}, Client: "bob", ClientKey: [32]byte{1}, Token: [16]byte{1}, TokenSigner: [16]byte{1}, TokenBegin: at,
			}))(t), h.identity.Credential)
			for _, r := range []wire.Revocation{
				{Verb: wire.VerbUnban, Subject: subjectOf(w.gone), IssuedBefore: w.begin.Add(-time.Hour)},
				{Verb: wire.VerbUnban, Subject: subjectOf(w.k), IssuedBefore: w.begin.Add(-time.Hour)},
				{Verb: wire.VerbBan, Subject: subjectOf(w.x), IssuedBefore: wire.Forever},
				{Verb: wire.VerbEvict, Subject: subjectOf(w.a), IssuedBefore: at},
			} {
				r.IssuedAt = at
				revocations.revocations = append(revocations.revocations, w.signRevocation(h, r)...)
			}
		}
		all = append(all, epochs, values, revocations)
	}
	return all
}

// strangersRoot returns the root of another cluster with the same name.
func (w *endedWorld) strangersRoot() *pki.Authority {
	key := newKey()
	bundle := pki.EncodeCertificates([][]byte{must(pki.NewRoot("demo", key, time.Now()))(w.t)})
	return must(pki.NewRootAuthority(key, must(pki.ParseBundle(bundle))(w.t)))(w.t)
}

// signAgain signs a certificate with another key, without the checks of an Authority. It begins before the end.
func (w *endedWorld) signAgain(raw []byte, by *pki.Authority, life time.Duration) []byte {
	cert, parent := must(x509.ParseCertificate(raw))(w.t), by.Certificate(w.begin)
	cert.NotBefore, cert.NotAfter, cert.AuthorityKeyId = w.begin, time.Now().Add(life), parent.SubjectKeyId
	cert.ExtraExtensions = slices.DeleteFunc(cert.Extensions, func(e pkix.Extension) bool { return e.Id.String() == "2.5.29.35" })
	return must(x509.CreateCertificate(rand.Reader, cert, parent, cert.PublicKey, by.Signer()))(w.t)
}

func (w *endedWorld) recordOf(h *host) []byte {
	record := must(wire.ParseRecord(w.x.node.localRecord.SignedRecord()))(w.t).Record
	record.Name, record.Credential, record.Sequence = h.name, h.identity.Credential, uint64(time.Now().UnixMilli())
	record.Endpoints = []netip.AddrPort{w.gone.addr}
	return must(wire.SignRecord(h.identity.Signing, w.root.Trust().Cluster(), record))(w.t)
}

// renewals returns the requests that can carry an offer. The request of a node has room for one certificate.
func (w *endedWorld) renewals(h *host, o offer) [][]byte {
	all, certificates := slices.Clone(o.clientRenewals), o.certificates
	if len(o.records) > 0 {
		certificates = [][]byte{slices.Concat(h.issuedIdentity.Chain[1:]...)}
	}
	for _, cert := range certificates {
		request := enroll.Renewal{Credential: h.identity.Credential, Issuer: cert, IssuedAt: time.Now()}
		all = append(all, must(request.Sign(h.identity.Signing, w.root.Trust().Cluster()))(w.t))
	}
	return all
}

// writeFrames sends the content of an offer, as node h. It ignores errors, because a may close at any time.
func (w *endedWorld) writeFrames(conn net.Conn, h *host, o offer, kinds ...wire.FrameType) {
	hello := wire.Hello{Purpose: wire.PurposeGossip, Record: w.recordOf(h), Time: time.Now()}
	bodies := map[wire.FrameType][]byte{
		wire.FrameHello:            must(hello.Append(nil))(w.t),
		wire.FrameTrustDigest:      bytes.Repeat([]byte{1}, 32),
		wire.FrameRevocationDigest: bytes.Repeat([]byte{1}, 32),
		wire.FrameTrustLists:       wire.AppendTrustLists(nil, o.lists),
		wire.FrameIssuers:          must(wire.BatchIssuers.Append(nil, o.certificates))(w.t),
		wire.FrameRevocations:      must(wire.BatchAllRevocations.Append(nil, o.revocations))(w.t),
		wire.FrameRoster:           must(wire.BatchRoster.Append(nil, o.records))(w.t),
	}
	for _, kind := range kinds {
		_ = wire.WriteFrame(conn, kind, bodies[kind])
	}
}

func tlsOf(h *host) *tls.Config {
	own := tls.Certificate{Certificate: h.issuedIdentity.Chain, PrivateKey: h.identity.Signing}
	return &tls.Config{Certificates: []tls.Certificate{own}, InsecureSkipVerify: true}
}

// dialAs opens a stream to a with the certificate of h, and ignores the answers.
func (w *endedWorld) dialAs(h *host, send func(net.Conn)) {
	raw := must(w.net.Host(w.gone.addr.Addr()).Dial(w.t.Context(), w.a.addr))(w.t)
	defer raw.Close()
	knock := wire.NewPreamble(nodeKeys{&w.a.node.config}.PreambleMAC, w.root.Trust().Cluster(),
		wire.EndpointTarget(w.a.addr), time.Now(), [8]byte([]byte(rand.Text())))
	must(raw.Write(knock.Append(nil)))(w.t)
	conn := tls.Client(raw, tlsOf(h))
	go io.Copy(io.Discard, conn)
	send(conn)
	time.Sleep(200 * time.Millisecond)
}

// answerAs makes a dial an address, and answers there with the certificate of h.
func (w *endedWorld) answerAs(h *host, send func(net.Conn)) {
	address := netip.MustParseAddrPort("198.51.100.9:7946")
	listener := must(w.net.Host(address.Addr()).Listen(address))(w.t)
	defer listener.Close()
	go func() { _ = w.a.node.detector.PushPull(address.String()); listener.Close() }()
	raw, err := listener.Accept()
	if err != nil {
		return // a does not dial after a refusal
	}
	defer raw.Close()
	must(io.ReadFull(raw, make([]byte, wire.PreambleSize)))(w.t)
	conn := tls.Server(raw, tlsOf(h))
	go io.Copy(io.Discard, conn)
	send(conn)
	time.Sleep(200 * time.Millisecond)
}

func newKey() ed25519.PrivateKey {
	_, key, _ := ed25519.GenerateKey(nil)
	return key
}

func publicOf(key crypto.Signer) ed25519.PublicKey { return key.Public().(ed25519.PublicKey) }
