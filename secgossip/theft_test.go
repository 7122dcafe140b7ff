package secgossip

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/identity/authority"
	"github.com/secgossip/secgossip/internal/test/memnet"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

var (
	theftSeed = flag.Uint64("theft-seed", 1, "the seed of the first random theft")
	theftTime = flag.Duration("theft-time", 0, "how long to try further random thefts")
)

// shortThefts maps each rule of trust lists to a short sequence of steps that depends on it.
var shortThefts = map[string]string{
	"a host takes a list from a host that it refuses": "s evicts all at a; list on b",
	"a later root key ends the lists of earlier keys": "list on a; new root key on a; list of the old root key to b",
	"a later root key ends what earlier keys sign":    "list on a; new root key on a; x is signed after the end of a",
	"a new root key repeats the list":                 "list on a; a meets b; new root key on a; restore a",
	"lists that do not replace each other both count": "attacker shows m to h; list on a; list for stolen b on h",
	"a list names keys":                               "list on a; attacker shows its h to a",
	"an unlisted node needs the mark":                 "attacker invites at a; list on a",
	"lists for one theft have one mark":               "list on a; operator invites at a; list on h",
	"a renewal gives a listed node no mark":           "attacker shows m to a; list too late on a; attacker shows m to a; list on a",
	"only the own node of a keeper gets the mark":     "attacker shows its a to b; list too late on b; a meets b; attacker shows its a to a; list on b",
	"a keeper gets the list before it invites":        "list on h; operator invites at a",
	"an eviction needs the mark":                      "attacker evicts h at a; list on b",
	"an eviction under the list counts":               "list on a; operator evicts h at a",
	"only the root key evicts a keeper":               "list on a; a meets h; operator evicts the other keeper at a; x is signed after the end of b",
	"a gossip key names the lists":                    "list on a; new gossip key by a; a meets h; restore h; attacker asks for keys at h",
	"an ended node keeps no name":                     "attacker shows its h to b; list on a",
	"a keeper of the root key returns":                "root key makes keeper r on b; list on a",

	"a stolen key undoes no eviction":      "list on a; l is evicted by name at a; attacker signs l with s for a",
	"a retired key undoes no eviction":     "list on a; t retires at a; l is evicted by name at a; " + forgeWithT,
	"an old root undoes no eviction":       "list on a; new root key on a; l is evicted by name at a; " + forgeWithRoot,
	"an evicted key stays out":             "list on a; l is evicted by key at a; t retires at a; " + forgeWithT,
	"a stolen key gives no role":           "list on a; attacker signs l with s for a; attacker signs a value for a",
	"a retired key gives no role":          "list on a; t retires at a; " + forgeWithT + "; l bans h at a",
	"an old root gives no role":            "list on a; new root key on a; " + forgeWithRoot + "; l bans h at a",
	"a list ends the ban by a listed host": "list on a; l bans h at b",
	"a renewal copies no time and no role": "list on a; attacker signs l with s for a; attacker renews l at a; " +
		"l is evicted by name at a",
	"a plan names an early eviction": "l is evicted through s at h; list on h",
	"a correction names an eviction": "l is evicted through s at h; list on h; l is evicted by key at a; a meets h; " +
		"list on h",
	"an eviction may arrive before its list": "list on a; operator evicts h at a; eviction 1 reaches b; a meets b; " +
		"list on b",
	"a forged list ends with its root key": "list on b; a meets b; operator evicts h at a; new root key on b; " +
		"list of the old root key to a",
	"a retirement undoes no eviction": "t evicts s at a; t retires at a",
}

const (
	forgeWithT    = "attacker signs l with t for a"
	forgeWithRoot = "attacker signs l with the old root for a"
)

// TestRandomThefts runs sequences of actions after the theft of a keeper on real nodes, and checks eight invariants.
// For a long run: go test ./secgossip -run TestRandomThefts -timeout 0 -theft-time 3h -theft-seed 1000
func TestRandomThefts(t *testing.T) {
	skipIfShort(t)
	if probe, err := os.MkdirTemp("/dev/shm", ""); err == nil { // a disk would take most of the time
		t.Setenv("TMPDIR", probe)
		defer os.RemoveAll(probe)
	}
	steps, texts := allTheftSteps()
	run := func(name string, sequence []string) bool {
		return t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, "demo")
				defer c.close()
				w := newTheftWorld(c)
				for i, text := range sequence {
					steps[text](w)
					w.renewKeepers()
					time.Sleep(time.Millisecond)
					if broken := w.checkSafety(); broken != "" {
						t.Fatalf("%s after: %s", broken, strings.Join(sequence[:i+1], "; "))
					}
				}
				if broken := w.checkAgreement(); broken != "" {
					t.Fatalf("%s after: %s", broken, strings.Join(sequence, "; "))
				}
			})
		})
	}
	for rule, sequence := range shortThefts {
		run(rule, strings.Split(sequence, "; "))
	}
	begin := time.Now()
	for seed := *theftSeed; seed < *theftSeed+3 || time.Since(begin) < *theftTime; seed++ {
		random := rand.New(rand.NewPCG(seed, 0))
		sequence := make([]string, 5+random.IntN(25))
		for i := range sequence {
			sequence[i] = texts[random.IntN(len(texts))]
		}
		sequence[random.IntN(len(sequence))] = "list on " + actorNames[random.IntN(4)]
		if !run(fmt.Sprint("seed ", seed), sequence) {
			return
		}
	}
}

// theftFacts holds the true history of the test, independent of the hosts' conclusions.
type theftFacts struct {
	lists        []*listFact // trust lists that the operator has signed
	evictions    []evictionFact
	keys         []keyFact
	invitedUnder actorSet // keepers that trust lists had excluded when the operator invited N
}

type listFact struct {
	keptActors, endedActors actorSet
	replacedLists           []*listFact
	root                    int
	raw                     []byte
	id                      pki.ListEntry
}

type evictionFact struct {
	signer, subjects actorSet
	endedKeepers     actorSet // keepers that trust lists had excluded at the time of the eviction
	reachedActors    actorSet
	isByAttacker     bool
	items            [][]byte
}

type keyFact struct {
	request  wire.SecretRequest
	lists    []*listFact // trust lists that the keeper had when it created the key
	isStolen bool
}

// listsOf returns the lists of the operator that have reached a host.
func (w *theftWorld) listsOf(at *actor) []*listFact {
	return slices.DeleteFunc(slices.Clone(w.lists), func(list *listFact) bool { return !at.trust().HasTrustList(list.id) })
}

// combine returns the decision of the operator in several lists. Without a list no node stays.
func combine(lists []*listFact) (all listFact) {
	if len(lists) > 0 {
		all.keptActors = ^actorSet(0)
	}
	for _, list := range lists {
		if !slices.ContainsFunc(lists, func(other *listFact) bool {
			return other.root > list.root || slices.Contains(other.replacedLists, list)
		}) {
			all.keptActors, all.endedActors, all.root = all.keptActors&list.keptActors, all.endedActors|list.endedActors, list.root
		}
	}
	return all
}

// excludesAttacker reports whether lists of the current root key exclude the stolen keeper, and name no node of the
// attacker.
func (w *theftWorld) excludesAttacker(lists []*listFact) bool {
	all := combine(lists)
	return all.endedActors&stolenS != 0 && all.keptActors&attackers == 0 && all.root == len(w.rootKeys)-1
}

// checkSafety returns the invariant that a host breaks now, or "".
func (w *theftWorld) checkSafety() string {
	for _, at := range w.actorsIn(oldActors) {
		for _, a := range w.actorsIn(attackers) {
			if w.excludesAttacker(w.listsOf(at)) && w.verifyAt(at, a) != nil {
				return fmt.Sprintf("invariant 1: %s has the list and accepts the attacker's %s", at.name, a.name)
			}
		}
	}
	if slices.ContainsFunc(w.keys, func(key keyFact) bool { return key.isStolen && w.excludesAttacker(key.lists) }) {
		return "invariant 3: the attacker has a gossip key that was made under the list"
	}
	if broken := w.checkReturns(); broken != "" {
		return broken
	}
	return w.checkEndedKeys()
}

// expectedMembers returns the nodes that all honest hosts must accept in the end, and those that they must refuse.
func (w *theftWorld) expectedMembers() (members, refused actorSet) {
	all := combine(w.lists)
	members, refused = all.keptActors|keeperR, all.endedActors|attackers
	if w.invitedUnder == all.endedActors {
		members |= invitedN
	}
	listed := members
	for _, e := range w.evictions {
		if e.isByAttacker {
			continue
		}
		members &^= e.subjects
		if e.endedKeepers == all.endedActors && e.signer&all.endedActors == 0 && e.reachedActors&listed&^e.subjects != 0 {
			refused |= e.subjects
		}
	}
	return members &^ refused, refused
}

// checkAgreement lets all hosts meet, and returns the invariant that they break then, or "".
func (w *theftWorld) checkAgreement() string {
	if all := combine(w.lists); all.endedActors&stolenS == 0 || all.keptActors&attackers != 0 {
		return "" // the operator has not locked the attacker out yet
	}
	hosts := w.actorsIn(oldActors)
	for range 2 {
		for i, x := range hosts {
			for _, y := range hosts[i+1:] {
				w.meet(x, y)
			}
		}
	}
	members, refused := w.expectedMembers()
	if r := w.actorOf(keeperR); r.issuer != nil {
		w.renewOwn(r, w.operator)
		for _, at := range hosts {
			_, _ = at.trust().AddIssuer(r.issuer.Raw, time.Now()) // it shows its issuer in each handshake
		}
	}
	for _, a := range w.actorsIn(^bystanders) {
		var accepting, refusing []pki.Name
		for _, at := range w.actorsIn(oldActors & members) {
			if w.isAcceptedBy(at, a) {
				accepting = append(accepting, at.name)
			} else {
				refusing = append(refusing, at.name)
			}
		}
		switch {
		case len(accepting) > 0 && len(refusing) > 0:
			return fmt.Sprintf("invariant 2: %s accept %s, and %s refuse it", accepting, a.name, refusing)
		case len(refusing) > 0 && a.id&members != 0 && len(a.credentials) > 0:
			return fmt.Sprintf("invariant 4: %s refuse the member %s", refusing, a.name)
		case len(accepting) > 0 && a.id&refused != 0:
			return fmt.Sprintf("invariant 5: %s accept %s, which was evicted or belongs to the attacker", accepting, a.name)
		}
	}
	return w.checkSafety()
}

// The cluster of TestRandomThefts has four real nodes. They reach each other only when an action lets
// two of them meet.

// actorSet is a set of nodes. A node is a name with a signing key.
type actorSet uint16

const (
	keeperA actorSet = 1 << iota // honest keepers
	keeperB
	hostH // honest hosts
	hostG
	invitedN // a host that the operator invites
	keeperR  // a keeper that the root key makes
	stolenS  // the stolen keeper
	forgedM  // a new name that the attacker signs
	forgedH  // the name of H with a key of the attacker
	forgedA  // the name of A with a key of the attacker
	invitedW // a host that an honest keeper invites for the attacker
	forgedX  // signed with a replaced root key, or with the issuing key of an evicted keeper
	listedL  // a host on all lists whose key the attacker gets
	retiredT // a keeper that retires, and whose issuing key the attacker gets

	bystanders = listedL | retiredT
	oldActors  = keeperA | keeperB | hostH | hostG
	attackers  = stolenS | forgedM | forgedH | forgedA | invitedW | forgedX
)

var actorNames = [...]string{"a", "b", "h", "g", "n", "r", "s", "m", "h", "a", "w", "x", "l", "t"}

// actor is a node with all credentials that were signed for it.
type actor struct {
	id          actorSet
	name        pki.Name
	key         *keyring.SigningKey
	credentials [][]byte
	issuer      *x509.Certificate // issuing CA; only keepers have one
	firstIssuer *x509.Certificate // issuing CA before a new root key signed it again
	issuingKey  *keyring.SigningKey

	host        *host // set only for the four running nodes
	certificate atomic.Pointer[tls.Certificate]
	backup      string   // a copy of the state from before the theft
	firstChain  [][]byte // the certificates from before the theft
}

func (a *actor) publicKey() ed25519.PublicKey { return a.key.Public().(ed25519.PublicKey) }

// theftWorld holds the actors, and the facts that the invariants need.
type theftWorld struct {
	*cluster
	theftFacts
	endedKeyFacts
	applied  returnFacts
	actors   [len(actorNames)]*actor
	rootKeys []*keyring.SigningKey
	operator *pki.Trust // holds all certificates and lists that the operator has signed
	meeting  atomic.Pointer[[2]netip.Addr]
}

// gatedHost is the network of a host that can dial only its partner in a meeting.
type gatedHost struct {
	*memnet.Host
	w *theftWorld
}

func (g gatedHost) Dial(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	if pair := g.w.meeting.Load(); pair == nil || *pair != [2]netip.Addr{g.Addr(), to.Addr()} {
		return nil, errors.New("no route")
	}
	return g.Host.Dial(ctx, to)
}

// newTheftWorld starts the honest hosts. Then the attacker signs its nodes with the issuing key of S.
func newTheftWorld(c *cluster) *theftWorld {
	w := &theftWorld{cluster: c, rootKeys: []*keyring.SigningKey{c.root.Signer().(*keyring.SigningKey)}, operator: c.trust()}
	w.applied = make(returnFacts)
	c.net.SetLossRate(1)
	for i, name := range actorNames {
		a := &actor{id: 1 << i, name: pki.Name(name)}
		w.actors[i] = a
		if a.id&oldActors != 0 {
			a.host = c.host(name)
			a.key = a.host.identity.Signing.(*keyring.SigningKey)
		} else {
			a.key = must(keyring.NewSigningKey())(c.t)
		}
	}
	for _, keeper := range w.actorsIn(keeperA | keeperB | stolenS | retiredT) {
		w.makeKeeper(keeper, w.operator)
	}
	for _, a := range w.actorsIn(hostH | hostG | listedL) {
		w.sign(w.authority(w.actorOf(stolenS), w.operator), a)
	}
	for _, a := range w.actorsIn(oldActors) {
		a.host.identity.Certificate = func() (*tls.Certificate, error) {
			return &tls.Certificate{Certificate: a.host.node.config.Trust.Rechained(a.certificate.Load().Certificate), PrivateKey: a.key}, nil
		}
		a.host.state = c.t.TempDir()
		a.host.settings = func(config *Config) {
			config.Identity.Credential = a.credentials[len(a.credentials)-1]
			config.Network = gatedHost{c.net.Host(a.host.addr.Addr()), w}
			for _, keeper := range w.actorsIn(keeperA | keeperB | stolenS | retiredT) {
				_, _ = config.Trust.AddIssuer(keeper.firstIssuer.Raw, time.Now()) // refused after a new root key
			}
		}
		a.host.start()
	}
	for _, a := range w.actorsIn(oldActors) {
		for _, other := range w.actorsIn((oldActors | stolenS | bystanders) &^ a.id) {
			w.isAcceptedBy(a, other)
		}
		a.host.node.SaveRecords()
		a.backup, a.firstChain = c.t.TempDir(), a.certificate.Load().Certificate
		copyFolder(c.t, a.host.state, a.backup)
	}
	w.safeUntil = time.Now()
	time.Sleep(time.Second) // of two nodes with one name, the later node wins
	w.forgeIdentities()
	return w
}

func (w *theftWorld) actorsIn(set actorSet) (all []*actor) {
	for _, a := range w.actors {
		if a.id&set != 0 {
			all = append(all, a)
		}
	}
	return all
}

func (w *theftWorld) actorOf(id actorSet) *actor { return w.actorsIn(id)[0] }

// copyTrust returns a trust with the root keys, issuers and trust lists of another trust.
func (w *theftWorld) copyTrust(from *pki.Trust) *pki.Trust {
	trust := must(pki.ParseBundle(from.Bundle()))(w.t)
	for _, issuer := range from.Issuers() {
		_, _ = trust.AddIssuer(issuer, time.Now()) // fails for issuers of a replaced root key
	}
	for _, list := range from.TrustLists() {
		must(0, trust.RestoreTrustList(list))(w.t)
	}
	return trust
}

// rootWith returns an Authority for the current root key that uses the trust lists of trust.
func (w *theftWorld) rootWith(trust *pki.Trust) *pki.Authority {
	return must(pki.NewRootAuthority(w.rootKeys[len(w.rootKeys)-1], trust))(w.t)
}

// authority returns an Authority for a keeper's issuing key that uses the trust lists of lists.
func (w *theftWorld) authority(keeper *actor, lists *pki.Trust) *pki.Authority {
	by, err := pki.NewAuthority(keeper.issuer, keeper.issuingKey, lists)
	if err != nil { // the trust lacks the new root key
		by, err = pki.NewAuthority(keeper.firstIssuer, keeper.issuingKey, lists)
	}
	if err == nil {
		_, _, err = by.Validity(time.Now(), time.Hour)
	}
	if err != nil { // the trust has replaced the root key of this keeper
		by = must(pki.NewAuthority(keeper.firstIssuer, keeper.issuingKey, w.firstRootWith(lists)))(w.t)
	}
	by.BindNode(keeper.publicKey())
	return by
}

// firstRootWith returns a Trust that has only the first root key, and the lists of that key that lists
// contains.
func (w *theftWorld) firstRootWith(lists *pki.Trust) *pki.Trust {
	trust := w.trust()
	for _, list := range w.lists {
		if lists.HasTrustList(list.id) && list.root == 0 {
			must(trust.AddTrustList(list.raw))(w.t)
		}
	}
	return trust
}

func (w *theftWorld) makeKeeper(keeper *actor, trust *pki.Trust) {
	keeper.issuingKey = must(keyring.NewSigningKey())(w.t)
	der := must(w.rootWith(trust).Issuer(keeper.name, keeper.issuingKey.Public().(ed25519.PublicKey), time.Now()))(w.t)
	keeper.issuer = must(x509.ParseCertificate(der))(w.t)
	keeper.firstIssuer = keeper.issuer
	w.sign(w.authority(keeper, trust), keeper, pki.RoleKeeper)
}

// sign gives an actor a further credential.
func (w *theftWorld) sign(by *pki.Authority, a *actor, roles ...pki.Role) {
	request := pki.NodeRequest{Name: a.name, SigningKey: a.publicKey(), AgreementKey: [32]byte{9}, Roles: roles}
	if a.host != nil {
		request.AgreementKey = a.host.identity.Agreement.Public()
	}
	issued := must(by.Node(request, time.Now()))(w.t)
	a.store(issued.Chain, issued.Credential)
}

func (a *actor) store(chain [][]byte, credential []byte) {
	a.credentials = append(a.credentials, credential)
	a.certificate.Store(&tls.Certificate{Certificate: chain})
}

// forgeIdentities signs the attacker's nodes with the latest trust list mark. The attacker gets each list
// from the hosts that reject it.
func (w *theftWorld) forgeIdentities() {
	by := w.authority(w.actorOf(stolenS), w.operator)
	for _, a := range w.actorsIn(stolenS | forgedM | forgedH | forgedA) {
		w.sign(by, a, pki.RoleKeeper)
	}
}

// verifyAt returns a credential of an actor that a host accepts, or nil.
func (w *theftWorld) verifyAt(at, a *actor) []byte {
	for i := len(a.credentials) - 1; i >= 0; i-- {
		if _, err := at.trust().VerifyCredential(a.credentials[i], time.Now()); err == nil {
			return a.credentials[i]
		}
		if a.id&attackers == 0 { // an honest node uses only its latest credential
			break
		}
	}
	return nil
}

// isAcceptedBy shows the record of an actor to a host, and reports whether the host then has this actor under its name.
func (w *theftWorld) isAcceptedBy(at, a *actor) bool {
	credential := w.verifyAt(at, a)
	if credential == nil {
		return false
	}
	var record []byte
	if a.host != nil {
		record = a.host.node.localRecord.SignedRecord()
	} else {
		record = must(wire.SignRecord(a.key, w.operator.Cluster(), wire.Record{
			Name: string(a.name), Sequence: uint64(time.Now().UnixMilli()), Credential: credential, Boot: [wire.BootSize]byte{1},
			Endpoints: []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:7946")},
		}))(w.t)
	}
	peer, _ := at.host.node.roster.Admit(record, time.Now()) // with an error it returns the holder of the name
	return peer != nil && peer.Credential.SigningKey.Equal(a.publicKey())
}

func (a *actor) trust() *pki.Trust { return a.host.node.config.Trust }

// meet lets two hosts call each other once.
func (w *theftWorld) meet(x, y *actor) {
	for _, pair := range [][2]*host{{x.host, y.host}, {y.host, x.host}} {
		w.meeting.Store(&[2]netip.Addr{pair[0].addr.Addr(), pair[1].addr.Addr()})
		_, err := pair[0].node.Join(w.t.Context(), []string{pair[1].addr.String()})
		synctest.Wait()
		w.meeting.Store(nil)
		w.renewKeepers()
		if err == nil {
			return
		}
	}
}

// renewKeepers renews the certificate of each keeper that lacks the trust list mark, as its agent does.
func (w *theftWorld) renewKeepers() {
	for _, keeper := range w.actorsIn(keeperA | keeperB) {
		if w.renewOwn(keeper, keeper.trust()) {
			must(0, keeper.host.node.Renew(keeper.credentials[len(keeper.credentials)-1]))(w.t)
		}
	}
}

func (w *theftWorld) renewOwn(keeper *actor, trust *pki.Trust) (isRenewed bool) {
	own := must(trust.ReadVerified(keeper.credentials[len(keeper.credentials)-1]))(w.t)
	return !trust.IsMarked(own) && w.renew(keeper, trust, keeper, own)
}

// renew asks a keeper to renew a credential, and reports whether it did.
func (w *theftWorld) renew(keeper *actor, trust *pki.Trust, a *actor, former *pki.Credential) bool {
	issued, err := authority.Issue(w.authority(keeper, trust), authority.NodeRenewal{FormerCredential: former}, time.Now())
	if err == nil {
		a.store(issued.Chain, issued.Credential)
	}
	return err == nil
}

func identityWith(id Identity, issued *pki.Issued) Identity {
	own := &tls.Certificate{Certificate: issued.Chain, PrivateKey: id.Signing}
	id.Credential = issued.Credential
	id.Certificate = func() (*tls.Certificate, error) { return own, nil }
	return id
}

// isRevoked reports whether this host treats the current identity of another host as revoked.
func (h *host) isRevoked(who *host) bool {
	h.c.t.Helper()
	own := must(h.c.root.Trust().ReadVerified(who.identity.Credential))(h.c.t)
	return h.node.config.Trust.CheckRevoked(own.Kind, own.Name, own.SigningKey, own.NotBefore) != nil
}
