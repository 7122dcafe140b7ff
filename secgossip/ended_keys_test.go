package secgossip

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/internal/identity/issuer"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// An agent that knows of the end of a key stores nothing new from that key, and keeps working, also after a restart.
// The holder of the key signs each kind of object, and offers it in each way. It does not use the product's commands.
//
// Add a row for each new way in which a key ends, each new signed object, and each new way in.
func TestEndedKeyChangesNothing(t *testing.T) {
	skipIfShort(t)
	for end, endKey := range waysToEnd {
		for way, send := range waysIn {
			t.Run(end+"/"+way, func(t *testing.T) {
				inBubble(t, func(t *testing.T, c *cluster) {
					w := c.newEndedWorld()
					endKey(w)
					time.Sleep(time.Minute)
					for _, when := range []string{"at first", "after a restart"} {
						for _, o := range w.offers() {
							if o.isBackdated && end == "keeper evicted by a keeper" && way == "member" {
								continue // not promised; see TestRootKeyOverrulesAStolenKeeper
							}
							if news := w.newsAfter(send, o); len(news) > 0 {
								t.Errorf("%s, %s: a stores %q", when, o.name, news[:min(len(news), 3)])
							}
						}
						w.wantWorking(when)
						w.restart()
					}
				})
			})
		}
	}
}

// The offers and the ways work, so the test above can fail.
func TestKeyThatHasNotEndedChangesSomething(t *testing.T) {
	skipIfShort(t)
	for _, cell := range [][2]string{
		{"listener", "present revocations"}, {"dialled address", "present revocations"}, {"RenewClient", "issuers"},
		{"enrollment", "requests of clients"}, {"member", "requests of clients"}, {"member", "roots"},
		{"member", "trust lists"}, {"member", "past revocations"}, {"member", "future revocations"},
		{"member", "present epochs"}, {"member", "present values"}, {"member", "identities and records"},
	} {
		t.Run(cell[0]+"/"+cell[1], func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				w := c.newEndedWorld()
				w.nodes = []*host{w.k}
				w.takeSigner(c.root)
				all := w.offers()
				if len(w.newsAfter(waysIn[cell[0]], all[slices.IndexFunc(all, func(o offer) bool { return o.name == cell[1] })])) == 0 {
					t.Error("a stores nothing")
				}
			})
		})
	}
}

// endedWorld has the keepers a and k. Keeper k has issued host x and client alice. Host gone was evicted long ago.
type endedWorld struct {
	*cluster
	a, k, x, gone *host
	byA, byK      *pki.Authority
	alice         endedClient
	keeper        *issuer.Issuer // of a
	begin         time.Time      // a time before the end, and after the eviction of gone
	honestKeys    []crypto.Signer

	// The ended keys. The holder also has the knock secret.
	nodes   []*host
	signers []*pki.Authority
	clients []endedClient
}

type endedClient struct {
	*client
	chain [][]byte
}

var waysToEnd = map[string]func(w *endedWorld){
	"evicted node":   func(w *endedWorld) { w.nodes = []*host{w.gone} },
	"evicted client": func(w *endedWorld) { w.evictAlice() },
	"keeper evicted by a keeper": func(w *endedWorld) {
		w.a.revoke(VerbEvict, "k")
		w.takeK()
	},
	"keeper evicted by the root key": func(w *endedWorld) {
		w.a.node.SaveRecords()
		known, order := ReadSavedState(w.a.state, w.trust(), time.Now()), RevocationRequest{Verb: VerbEvict, Name: "k"}
		signed, _, err := known.RevokeByRoot(w.root, order, time.Now())
		must(w.a.node.TakeRevocations(w.t.Context(), must(signed, err)(w.t)))(w.t)
		w.takeK()
	},
	"keeper ended by a trust list": func(w *endedWorld) {
		w.signTrustList(w.a, "k", "a", "x")
		w.takeK()
		w.clients = []endedClient{w.alice}
	},
	"replaced root key":      func(w *endedWorld) { w.replaceRoot() },
	"two replaced root keys": func(w *endedWorld) { w.replaceRoot(); w.replaceRoot() },
}

var membershipFrames = []wire.FrameType{wire.FrameIssuers, wire.FrameRevocations, wire.FrameRoster}

var waysIn = map[string]func(w *endedWorld, o offer){
	"listener": func(w *endedWorld, o offer) {
		for _, from := range w.nodes {
			w.dialAs(from, func(conn net.Conn) {
				w.write(conn, from, o, wire.FrameHello, wire.FrameTrustLists, wire.FrameRevocationDigest)
				w.write(conn, from, o, membershipFrames...)
			})
			for _, request := range w.renewals(from, o) {
				w.dialAs(from, func(conn net.Conn) { _ = wire.WriteFrame(conn, wire.FrameRenewal, request) })
			}
		}
	},
	"dialled address": func(w *endedWorld, o offer) {
		for _, as := range w.nodes {
			for _, code := range []wire.RefusalCode{wire.RefusedRevoked, wire.RefusedUnlisted} {
				w.answerAs(as, func(conn net.Conn) {
					_ = wire.WriteRefusal(conn, code)
					w.write(conn, as, o, append(membershipFrames, wire.FrameTrustDigest, wire.FrameTrustLists)...)
				})
			}
			w.answerAs(as, func(conn net.Conn) {
				w.write(conn, as, o, wire.FrameHello, wire.FrameRevocationDigest, wire.FrameTrustDigest, wire.FrameTrustLists)
				w.write(conn, as, o, membershipFrames...)
			})
		}
	},
	"RenewClient": func(w *endedWorld, o offer) { // FetchTrust, the other procedure for ended callers, takes no input
		for _, from := range append(w.nodes, w.gone) {
			for _, request := range w.renewals(from, o) {
				_, _ = w.a.node.AskKeeper(w.t.Context(), request)
			}
		}
	},
	"enrollment": func(w *endedWorld, o offer) {
		for _, order := range o.invitations {
			_ = w.keeper.Invite(order)
		}
	},
	"member": func(w *endedWorld, o offer) { // x hands on everything, as if it had accepted it before the end
		_ = w.a.node.TakeRoots(o.certificates)
		w.a.node.revocations.LearnTrustLists(o.lists)
		for kind, items := range map[wire.PacketType][][]byte{wire.PacketRevocations: o.revocations, wire.PacketEpochs: o.epochs} {
			for pair := range slices.Chunk(items, 2) {
				w.x.sendToAll(kind, pair...)
			}
		}
		for _, record := range o.records {
			w.x.sendToAll(wire.PacketRecords, record)
		}
		for _, event := range o.events {
			w.x.spread(event)
		}
		_ = w.x.node.transport.WithStream(w.t.Context(), w.x.node.roster.Get("a"), wire.PurposeValues, time.Second,
			func(conn net.Conn) error {
				return wire.WriteFrame(conn, wire.FrameValues, must(wire.BatchValues.Append(nil, o.values))(w.t))
			})
		w.settle()
	},
}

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

// newsAfter sends an offer, and returns what a has newly stored.
func (w *endedWorld) newsAfter(send func(*endedWorld, offer), o offer) []string {
	before := w.stored()
	send(w, o)
	return slices.DeleteFunc(w.stored(), func(line string) bool { return slices.Contains(before, line) })
}

// stored describes what a has stored, or believes about itself. It omits two intended reactions to what a member hands
// on: a names the value of an ended keeper in a warning, and outbids its epoch with an epoch of its own.
func (w *endedWorld) stored() (all []string) {
	n, add := w.a.node, func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	for _, raw := range n.config.Trust.Issuers() {
		cert := must(x509.ParseCertificate(raw))(w.t)
		add("certificate %s of key %.2x by key %.2x: %.2x", cert.Subject.CommonName, cert.SubjectKeyId, cert.AuthorityKeyId, sha256.Sum256(raw))
	}
	for entry := range slices.Chunk(n.config.Trust.Accepted(false), pki.AcceptedSize) {
		add("accepted identity %x", entry)
	}
	for _, r := range n.Revocations() {
		add("%s of %s by %s", r.Verb, r.Name, r.Keeper)
	}
	for _, p := range n.roster.ValidPeers() {
		add("member %s with key %.2x", p.Name, p.Credential.SigningKey)
	}
	for _, one := range n.firstSeen.Records().Identities {
		add("first sighting of %s with key %.2x", one.Name, one.Key)
	}
	for _, v := range n.Values() {
		add("value %s", v.Name)
	}
	for pair := range slices.Chunk(n.ledger.Statements(), 2) {
		add("epoch by %s", must(wire.ParseStatement(pair[0]))(w.t).Statement.Keeper)
	}
	add("trust lists %.4x", n.config.Trust.TrustListDigest())
	add("events %q", w.a.observations.names())
	add("%d refusals", n.transport.Acceptance().Refusals)
	add("%d invitations", len(w.keeper.OpenInvitations()))
	add("enrollments %.4x", sha256.Sum256(must(w.keeper.ExchangeEnrollments(must(enrollments.List{}.Encode())(w.t)))(w.t)))
	return all
}

// wantWorking checks that the honest identities, the evictions and the gossip key work.
func (w *endedWorld) wantWorking(when string) {
	w.t.Helper()
	time.Sleep(pki.Tolerance + 2*time.Minute) // a short certificate has ended
	trust := w.a.node.config.Trust
	for _, h := range append([]*host{w.a, w.x, w.gone}, w.nodes...) {
		if _, err := trust.VerifyCredential(h.identity.Credential, time.Now()); (err == nil) != (h == w.a || h == w.x) {
			w.t.Errorf("%s: a verifies %s with the result %v", when, h.name, err)
		}
	}
	if _, err := w.a.node.Rotate(w.t.Context(), func(Progress) {}); err != nil || len(primaryEpochs(w.a, w.x)) != 1 {
		w.t.Errorf("%s: a and x use the epochs %q: %v", when, primaryEpochs(w.a, w.x), err)
	}
	err := w.client("ops", "admin").fire(w.a, "deploy", when)
	if w.settle(); !slices.Contains(w.x.observations.names(), "deploy:"+when) {
		w.t.Errorf("%s: x lacks the event of a new client of the root key: %v", when, err)
	}
}

// restart restarts a, which must lose no certificate. Nobody can send it one, because x is cut off.
func (w *endedWorld) restart() {
	w.t.Helper()
	before := w.a.node.config.Trust.Issuers()
	w.net.Block(w.x.addr.Addr(), w.a.addr.Addr())
	w.a.stop()
	w.a.start()
	if after := w.a.node.config.Trust.Issuers(); len(after) < len(before) {
		w.t.Errorf("a has %d of %d certificates after a restart", len(after), len(before))
	}
	w.net.Unblock(w.x.addr.Addr(), w.a.addr.Addr())
	time.Sleep(30 * time.Second)
}

func (c *cluster) newEndedWorld() *endedWorld {
	w := &endedWorld{cluster: c, a: c.host("a"), k: c.host("k"), x: c.host("x"), gone: c.host("gone"), byA: c.issuer("a"), byK: c.issuer("k")}
	w.honestKeys = []crypto.Signer{c.root.Signer(), w.byA.Signer(), w.byK.Signer(), w.a.identity.Signing}
	c.issuedBy(w.byA, w.a, pki.RoleKeeper)
	c.issuedBy(w.byK, w.k, pki.RoleKeeper)
	c.issuedBy(w.byK, w.x)
	addIssuer, path := w.a.settings, filepath.Join(c.t.TempDir(), "invitations")
	w.a.settings = func(config *Config) {
		addIssuer(config)
		by := must(pki.NewAuthority(w.byA.Certificate(time.Now()), w.byA.Signer(), config.Trust))(c.t)
		w.keeper = issuer.New(by, path, time.Now)
		config.Renew = func(request []byte) ([]byte, error) {
			answer, err := w.keeper.Renew(request)
			if err != nil {
				return nil, err
			}
			return answer.Append(nil)
		}
	}
	w.a.start()
	for _, h := range []*host{w.k, w.x, w.gone} {
		h.start().join(w.a)
	}
	w.alice = w.newClient(w.byK, "alice")
	must(0, w.alice.fire(w.a, "hello", ""))(c.t)
	c.settle()
	w.a.revoke(VerbEvict, "gone")
	w.gone.stop()
	c.settle()
	w.begin = time.Now()
	c.settle()
	return w
}

func (w *endedWorld) evictAlice() {
	must(w.a.node.Revoke(w.t.Context(), RevocationRequest{Verb: VerbEvict, Client: true, Name: "alice"}))(w.t)
	w.clients = []endedClient{w.alice}
}

// takeK gives the holder the keys of keeper k.
func (w *endedWorld) takeK() {
	w.k.stop()
	w.nodes = append(w.nodes, w.k)
	w.takeSigner(w.byK)
}

// replaceRoot replaces the root key while keeper k is off, so that only the first root key has signed its issuer.
func (w *endedWorld) replaceRoot() {
	w.k.stop()
	s := &rootChange{c: w.cluster, trust: must(pki.ParseBundle(w.a.node.config.Trust.Bundle()))(w.t)}
	old, key := w.root, newKey()
	s.learn(must(must(pki.NewRootAuthority(old.Signer(), s.trust))(w.t).Successor(key, time.Now()))(w.t)...)
	w.root, w.honestKeys = must(pki.NewRootAuthority(key, s.trust))(w.t), append(w.honestKeys, key)
	s.learn(must(w.root.Reissue(w.byA.Certificate(time.Now()), time.Now()))(w.t))
	s.sendTo(w.a)
	must(0, w.client("laptop", "admin").fire(w.a, "hello", ""))(w.t)
	time.Sleep(time.Minute)
	retirement := must(w.root.Retire(time.Now()))(w.t)
	must(0, w.a.node.TakeRoots([][]byte{retirement}))(w.t)
	w.takeSigner(old) // its own trust store knows no retirement
	w.root = must(pki.NewRootAuthority(key, must(pki.ParseBundle(w.a.node.config.Trust.Bundle()))(w.t)))(w.t)
}

// takeSigner gives the holder a signing key. The holder signs a client, a new keeper, and a keeper with the name of x.
func (w *endedWorld) takeSigner(by *pki.Authority) {
	w.signers, w.clients = append(w.signers, by), append(w.clients, w.newClient(by, "mallory"))
	for _, name := range []string{"new", "x"} {
		key := newKey()
		issued := must(by.Node(pki.NodeRequest{
			Name: pki.Name(name), SigningKey: publicOf(key), AgreementKey: [32]byte{9}, Roles: []pki.Role{pki.RoleKeeper},
		}, w.begin))(w.t)
		w.nodes = append(w.nodes, &host{name: name, issuedIdentity: issued, identity: Identity{Credential: issued.Credential, Signing: key}})
	}
}

func (w *endedWorld) newClient(by *pki.Authority, name pki.Name) endedClient {
	c := w.clientOf(by, time.Now(), string(name), "admin")
	return endedClient{c, must(by.Client(pki.ClientRequest{Name: name, SigningKey: c.publicKey()}, time.Now()))(w.t).Chain}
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

// write sends frames with the content of an offer, as node h. It ignores errors, because a may close at any time.
func (w *endedWorld) write(conn net.Conn, h *host, o offer, kinds ...wire.FrameType) {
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
		return // a dials nobody while it believes that it was evicted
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
