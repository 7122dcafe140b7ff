package secgossip

import (
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/internal/identity/issuer"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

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

// newsAfter sends an offer, and returns what a has newly stored.
func (w *endedWorld) newsAfter(send func(*endedWorld, offer), o offer) []string {
	before := w.stored()
	send(w, o)
	return slices.DeleteFunc(w.stored(), func(line string) bool { return slices.Contains(before, line) })
}

// stored describes the state of a. It omits two intended reactions to objects that a member forwards.
// Node a names the value of an ended keeper in a warning, and outbids its epoch with an epoch of its own.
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
	w.settle()
	if !slices.Contains(w.x.observations.names(), "deploy:"+when) {
		w.t.Errorf("%s: x lacks the event of a new client of the root key: %v", when, err)
	}
}

// restart restarts a, which must lose no certificate. No member can send it one, because x is cut off.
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
