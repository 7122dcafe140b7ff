package epochs

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// keepers returns the test keepers by name. The root key has signed the keeper "root" directly.
func (c *cluster) keepers() map[string]identity {
	all := map[string]identity{"root": c.signedBy(c.root, "root", pki.RoleKeeper)}
	for _, name := range []string{"a", "b", "k"} {
		all[name] = c.keeper(name)
	}
	return all
}

// atMillisecond returns the time ms milliseconds after now.
func atMillisecond(ms int) time.Time { return now.Add(time.Duration(ms) * time.Millisecond) }

// parseRevocation parses "KEEPER VERB NODE MILLISECONDS". The result revokes all identities that the node was
// issued until then.
func parseRevocation(text string) (r wire.Revocation) {
	var verb string
	var ms int
	if _, err := fmt.Sscan(text, &r.Keeper, &verb, &r.Name, &ms); err != nil {
		panic(err)
	}
	r.Verb = map[string]wire.Verb{"evict": wire.VerbEvict, "ban": wire.VerbBan, "unban": wire.VerbUnban}[verb]
	r.Kind, r.Key = wire.KindNode, [32]byte(keyOf(r.Name).Public().(ed25519.PublicKey))
	r.IssuedAt, r.IssuedBefore, r.Reason = atMillisecond(ms), atMillisecond(ms+1), "test"
	if r.Verb == wire.VerbBan {
		r.IssuedBefore = wire.Forever
	}
	return r
}

// sign returns the signed revocation and the credential of its keeper.
func (c *cluster) sign(by identity, r wire.Revocation) [][]byte {
	c.t.Helper()
	return [][]byte{must(wire.SignRevocation(by.key, c.root.Trust().Cluster(), r))(c.t), by.credential}
}

// texts returns the revocations in effect, in the format of parseRevocation.
func (r *Revocations) texts() (all []string) {
	for _, one := range r.List() {
		all = append(all, fmt.Sprintf("%s %s %s %d", one.Keeper, one.Verb, one.Name, one.IssuedAt.Sub(now).Milliseconds()))
	}
	return all
}

// learnAll passes the revocations to Learn in random order until nothing changes, like members that sync
// until their digests match.
func (r *Revocations) learnAll(random *rand.Rand, pairs [][][]byte) {
	for range 10 {
		before := r.Digest()
		for _, message := range shuffleMessages(random, pairs) {
			r.Learn(message)
		}
		if r.Digest() == before {
			return
		}
	}
}

// Each case tests one rule of Protocol 3.8, with the revocations in random order.
func TestWhichRevocationsCount(t *testing.T) {
	c := newCluster(t, "demo")
	keepers := c.keepers()
	random := rand.New(rand.NewPCG(1, 0))
	for _, test := range []struct{ rule, said, want string }{
		{"the later of one subject counts", "a evict x 1, b ban x 2, a unban x 3", "a unban x 3"},
		{"a void keeper counts only before", "k evict y 1, a evict k 2, k evict x 3, k evict a 4", "k evict y 1, a evict k 2"},
		{"another keeper's counts instead", "b evict x 1, a evict k 2, k ban x 3", "b evict x 1, a evict k 2"},
		{"of two that evict each other the first", "a evict k 1, k evict a 2", "a evict k 1"},
		{"who was evicted by a void keeper is valid", "a evict k 1, k evict b 2, b evict x 3", "a evict k 1, b evict x 3"},
		{"the root comes first, whenever it spoke", "k evict a 1, a evict x 2, root evict k 9", "root evict k 9, a evict x 2"},
	} {
		var pairs [][][]byte
		for text := range strings.SplitSeq(test.said, ", ") {
			one := parseRevocation(text)
			pairs = append(pairs, c.sign(keepers[one.Keeper], one))
		}
		for range 3 {
			r := c.revocations()
			r.learnAll(random, pairs)
			if got := strings.Join(r.texts(), ", "); got != test.want {
				t.Errorf("%s: of %q counts %q, want %q", test.rule, test.said, got, test.want)
				break
			}
		}
	}
}

// If a keeper is revoked, the revocation that it had replaced applies again without being sent again.
func TestRevocationReplacedByARevokedKeeperAppliesAgain(t *testing.T) {
	c := newCluster(t, "demo")
	keepers := c.keepers()
	before, replaced, voided := c.sign(keepers["b"], parseRevocation("b evict x 1")), c.sign(keepers["k"], parseRevocation("k ban x 3")), c.sign(keepers["a"], parseRevocation("a evict k 2"))
	for _, messages := range [][][][]byte{{before, replaced, voided}, {slices.Concat(replaced, before, voided)}} {
		r := c.revocations()
		for _, message := range messages {
			r.Learn(message)
		}
		if got := r.texts(); !slices.Equal(got, []string{"b evict x 1", "a evict k 2"}) {
			t.Errorf("in %d messages: got %q", len(messages), got)
		}
	}
}

// Threat K17: the root key evicts k, and then keeper a bans k. A node that joins or restarts afterwards must
// also reject a backdated eviction of a by k.
func TestRootRevocationSurvivesALaterKeeperRevocation(t *testing.T) {
	c := newCluster(t, "demo")
	keepers := c.keepers()
	folder := persist.Folder{Path: t.TempDir(), Cluster: c.root.Trust().Cluster(), Logger: slog.New(slog.DiscardHandler)}
	first, newcomer, restarted := c.revocations(), c.revocations(), c.revocations()
	if err := first.Load(folder, now); err != nil {
		t.Fatal(err)
	}
	first.Learn(c.sign(keepers["root"], parseRevocation("root evict k 1")))
	first.Learn(c.sign(keepers["a"], parseRevocation("a ban k 5")))
	newcomer.Learn(first.Revocations())
	if err := restarted.Load(folder, now); err != nil {
		t.Fatal(err)
	}
	for who, r := range map[string]*Revocations{"who was there": first, "a newcomer": newcomer, "who restarted": restarted} {
		r.Learn(c.sign(keepers["k"], parseRevocation("k evict a 0")))
		if got := r.texts(); !slices.Equal(got, []string{"a ban k 5"}) {
			t.Errorf("%s: got %q, want the ban", who, got)
		}
	}
}

func TestOldRevocationHidesNoRecentRevocationByTheRootKey(t *testing.T) {
	c := newCluster(t, "demo")
	keepers, r := c.keepers(), c.revocations()
	r.Learn(c.sign(keepers["a"], parseRevocation("a evict x 1")))
	r.Learn(c.sign(keepers["root"], parseRevocation("root evict k 5")))
	if _, named := r.NamedRevocations(now.Add(maxListedRevocationAge + 3*time.Millisecond)); len(named) != 1 {
		t.Errorf("got %d named revocations, want only the revocation by the root key", len(named))
	}
}

// Keepers revoke each other at random, and all nodes reach the same state. A revocation is ignored only if a
// later revocation has the same subject or an earlier revocation has revoked its keeper.
func TestRandomRevocationsConvergeInAnyOrder(t *testing.T) {
	c := newCluster(t, "demo")
	keepers := c.keepers()
	names := []string{"root", "a", "b", "k", "x", "y"}
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		all := make(map[string][][]byte) // by subject; only x and y are revoked more than once
		for range 3 + random.IntN(8) {
			by, name := names[random.IntN(4)], names[1+random.IntN(5)]
			if by == name {
				continue
			}
			subject := name
			if name == "x" || name == "y" {
				subject += by
			}
			all[subject] = c.sign(keepers[by], parseRevocation(fmt.Sprintf("%s evict %s %d", by, name, random.IntN(8))))
		}
		var pairs [][][]byte
		for _, subject := range slices.Sorted(maps.Keys(all)) {
			pairs = append(pairs, all[subject])
		}
		first, second := c.revocations(), c.revocations()
		first.learnAll(random, pairs)
		second.learnAll(random, pairs)
		if first.Digest() != second.Digest() {
			t.Errorf("seed %d: %q counts, and in another order %q", seed, first.texts(), second.texts())
		}
		for _, pair := range pairs {
			one := must(wire.ParseRevocation(pair[0]))(t)
			counts := slices.ContainsFunc(first.List(), func(r *VerifiedRevocation) bool { return r.digest == one.Digest })
			overruled := slices.ContainsFunc(first.List(), func(r *VerifiedRevocation) bool { return isOverruling(r, one) })
			if counts == overruled {
				t.Errorf("seed %d: %s's about %s: counts %v, overruled %v, beside %q", seed, one.Keeper, one.Name, counts, overruled, first.texts())
			}
		}
	}
}

// isOverruling reports whether r, which is in effect, cancels other.
func isOverruling(r *VerifiedRevocation, other wire.SignedRevocation) bool {
	order := cmp.Or(r.IssuedAt.Compare(other.IssuedAt), bytes.Compare(other.Digest[:], r.digest[:]))
	if r.Subject == other.Subject {
		return order > 0
	}
	if byRoot := r.Keeper == "root"; byRoot != (other.Keeper == "root") {
		return byRoot && r.Name == other.Keeper
	}
	return order < 0 && r.Name == other.Keeper
}

// A name is revoked with every key, and a key under every name. Identities that are issued later stay valid,
// except after a ban.
func TestRevocationCoversNameAndKey(t *testing.T) {
	c := newCluster(t, "demo")
	a := c.keeper("a")
	r := c.revocations()
	r.Learn(slices.Concat(c.sign(a, parseRevocation("a evict x 0")), c.sign(a, parseRevocation("a ban y 0"))))
	for _, test := range []struct {
		kind      pki.Kind
		name, key string
		issued    time.Time
		want      bool
	}{
		{pki.KindNode, "x", "x", atMillisecond(0), true},
		{pki.KindNode, "x", "x", atMillisecond(1), false},
		{pki.KindNode, "x", "z", atMillisecond(0), true},
		{pki.KindNode, "z", "x", atMillisecond(0), true},
		{pki.KindClient, "z", "x", atMillisecond(0), true},
		{pki.KindClient, "x", "z", atMillisecond(0), false},
		{pki.KindNode, "z", "z", atMillisecond(0), false},
		{pki.KindNode, "y", "y", now.Add(pki.RootLife), true},
	} {
		if got := r.Revoked(test.kind, pki.Name(test.name), keyOf(test.key).Public().(ed25519.PublicKey), test.issued); got != test.want {
			t.Errorf("%s %s with the key of %s, issued %s: void %v, want %v", test.kind, test.name, test.key, test.issued.Sub(now), got, test.want)
		}
	}
}

// An eviction is dropped when all certificates that it could revoke have expired. A ban stays.
func TestRevocationsAreDroppedAfterAllCertificatesExpire(t *testing.T) {
	c := newCluster(t, "demo")
	a := c.keeper("a")
	r := c.revocations()
	r.Learn(slices.Concat(c.sign(a, parseRevocation("a evict x 0")), c.sign(a, parseRevocation("a ban y 0"))))
	end := parseRevocation("a evict x 0").IssuedBefore.Add(Retention)
	for _, want := range [][]string{{"a evict x 0", "a ban y 0"}, {"a ban y 0"}} {
		if err := r.AddOwn(nil, end); err != nil { // drops the expired revocations
			t.Fatal(err)
		}
		got := r.texts()
		slices.Sort(got)
		if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			t.Errorf("at %s %q counts, want %q", end, got, want)
		}
		end = end.Add(time.Millisecond)
	}
}

func TestRevocationsOutOfTheirLimitsAreRefused(t *testing.T) {
	c := newCluster(t, "demo")
	a, x := c.keeper("a"), c.node("x")
	borrowed := identity{"a", x.key, a.credential}
	short := c.issuedFor(4*24*time.Hour, c.issuer, "short", pki.RoleKeeper)
	change := func(change func(*wire.Revocation)) wire.Revocation {
		r := parseRevocation("a evict b 0")
		change(&r)
		return r
	}
	for _, test := range []struct {
		what  string
		items [][]byte
		want  int
	}{
		{"by a keeper", c.sign(a, parseRevocation("a evict b 0")), 1},
		{"by a node", c.sign(x, parseRevocation("x evict b 0")), 0},
		{"in a keeper's name", c.sign(x, parseRevocation("a evict b 0")), 0},
		{"with a keeper's credential", c.sign(borrowed, parseRevocation("a evict b 0")), 0},
		{"in another keeper's name", c.sign(a, parseRevocation("founder evict b 0")), 0},
		{"of another cluster", newCluster(t, "other").sign(a, parseRevocation("a evict b 0")), 0},
		{"by a clock as far ahead as may be", c.sign(a, change(func(r *wire.Revocation) { r.IssuedAt = now.Add(MaxRevocationAhead) })), 1},
		{"too far ahead", c.sign(a, change(func(r *wire.Revocation) { r.IssuedAt = now.Add(MaxRevocationAhead + time.Millisecond) })), 0},
		{"from after its keeper's end", c.sign(short, change(func(r *wire.Revocation) { r.Keeper, r.IssuedAt = "short", now.Add(5*24*time.Hour) })), 0},
		{"of its own name", c.sign(a, change(func(r *wire.Revocation) { r.Name = "a" })), 0},
		{"of a name that nobody can have", c.sign(a, change(func(r *wire.Revocation) { r.Name = "x\ny" })), 0},
		{"of its own key", c.sign(a, change(func(r *wire.Revocation) { r.Key = [32]byte(a.key.Public().(ed25519.PublicKey)) })), 0},
		{"of the client of its name", c.sign(a, change(func(r *wire.Revocation) { r.Kind, r.Name = wire.KindClient, "a" })), 1},
		{"as old as may be", c.sign(a, change(func(r *wire.Revocation) { r.IssuedBefore = now.Add(-Retention) })), 1},
		{"of what has ended long ago", c.sign(a, change(func(r *wire.Revocation) { r.IssuedBefore = now.Add(-Retention - time.Millisecond) })), 0},
		{"without a credential", c.sign(a, parseRevocation("a evict b 0"))[:1], 0},
		{"with garbage for a credential", [][]byte{c.sign(a, parseRevocation("a evict b 0"))[0], []byte("x")}, 0},
		{"garbage", [][]byte{[]byte("x"), a.credential}, 0},
	} {
		r := c.revocations()
		r.Learn(test.items)
		if len(r.List()) != test.want {
			t.Errorf("%s: %d count, want %d", test.what, len(r.List()), test.want)
		}
	}
}

// Gossip delivers each revocation many times, so duplicates must be cheap.
func TestKnownRevocationIsNotVerifiedAgain(t *testing.T) {
	c := newCluster(t, "demo")
	var log strings.Builder
	r := c.revocationsWith(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})))
	a := c.keeper("a")
	r.Learn(c.sign(a, parseRevocation("a evict x 1")))
	log.Reset()
	for _, text := range []string{"a evict x 1", "a evict x 0"} {
		r.Learn([][]byte{c.sign(a, parseRevocation(text))[0], []byte("no credential")})
		if log.Len() > 0 {
			t.Errorf("%q again is looked at: %s", text, log.String())
		}
	}
}

// For each subject, only the latest revocations of a few other keepers are stored as fallbacks.
func TestFormerRevocationsAreFew(t *testing.T) {
	c := newCluster(t, "demo")
	r := c.revocations()
	for ms := range 20 {
		by := c.keeper(fmt.Sprint("k", ms/2)) // each keeper signs twice
		r.Learn(c.sign(by, parseRevocation(fmt.Sprintf("%s evict x %d", by.name, ms))))
	}
	var got []string
	for one := r.List()[0]; one != nil; one = one.predecessor {
		got = append(got, one.Keeper)
	}
	if want := []string{"k9", "k8", "k7", "k6"}; !slices.Equal(got, want) {
		t.Errorf("those of %v are kept, want %v", got, want)
	}
}

// An evicted keeper with a new certificate is trusted at once, although certificates are backdated slightly.
func TestReissuedKeeperIsTrusted(t *testing.T) {
	c := newCluster(t, "demo")
	r := c.revocations()
	r.Learn(c.sign(c.keeper("a"), parseRevocation("a evict k 0")))
	key := keyOf("k anew")
	issued := must(c.issuer.Node(pki.NodeRequest{
		Name: "k", SigningKey: key.Public().(ed25519.PublicKey), AgreementKey: [32]byte{9},
		Roles: []pki.Role{pki.RoleKeeper},
	}, now.Add(time.Second)))(t)
	r.Learn(c.sign(identity{"k", key, issued.Credential}, parseRevocation("k evict x 1500")))
	if got, want := r.texts(), []string{"a evict k 0", "k evict x 1500"}; !slices.Equal(got, want) {
		t.Errorf("%q counts, want %q", got, want)
	}
}

// When the list is full, it accepts revocations only for subjects that it already contains.
func TestRevocationsHaveALimit(t *testing.T) {
	c := newCluster(t, "demo")
	a := c.keeper("a")
	var log strings.Builder
	r := c.revocationsWith(slog.New(slog.NewTextHandler(&log, nil)))
	signed := c.sign(a, parseRevocation("a ban x 0"))
	one := must(VerifyRevocation(r.config.Trust, must(wire.ParseRevocation(signed[0]))(t), signed[1], now))(t)
	unwritten := persist.NewWriteFailures(r.config.Logger)
	r.config.WriteFailures = unwritten
	byRoot := *one
	byRoot.isByRoot = true
	for i := range wire.MaxRevocations { // unsigned copies, because signing is too slow
		another := *one
		another.predecessor = &byRoot
		another.Subject = parseRevocation(fmt.Sprintf("a ban x%d 0", i)).Subject
		r.bySubject[another.Subject] = &another
	}
	for range 2 {
		r.Learn(c.sign(a, parseRevocation("a ban more 1")))
	}
	r.Learn(c.sign(a, parseRevocation("a unban x7 1")))
	if got := r.texts(); len(got) != wire.MaxRevocations || !slices.Contains(got, "a unban x7 1") {
		t.Errorf("%d are held, want %d, and the unban among them", len(got), wire.MaxRevocations)
	}
	if unwritten.Has(RevocationsFile) {
		t.Error("they do not fit their file")
	}
	if got := strings.Count(log.String(), "revocation not accepted"); got != 1 {
		t.Errorf("the limit is logged %d times, want once", got)
	}
	if err := r.AddOwn([]*VerifiedRevocation{one}, now); !errors.Is(err, ErrRevocations) {
		t.Errorf("one more of our own: got %v, want ErrRevocations", err)
	}
}

// A stolen keeper fills the list with revocations. It can still be revoked, which cancels its revocations.
func TestKeeperThatFilledTheListCanBeRevoked(t *testing.T) {
	c := newCluster(t, "demo")
	a, k := c.keeper("a"), c.keeper("k")
	eviction := c.sign(a, parseRevocation("a evict k 0"))
	for _, by := range []string{"itself", "another node"} {
		r := c.revocations()
		signed := c.sign(k, parseRevocation("k ban x 1"))
		one := must(VerifyRevocation(r.config.Trust, must(wire.ParseRevocation(signed[0]))(t), signed[1], now))(t)
		for i := range wire.MaxRevocations {
			another := *one
			another.Subject = parseRevocation(fmt.Sprintf("k ban x%d 0", i)).Subject
			r.bySubject[another.Subject] = &another
		}
		if by == "itself" {
			own := must(VerifyRevocation(r.config.Trust, must(wire.ParseRevocation(eviction[0]))(t), eviction[1], now))(t)
			if err := r.AddOwn([]*VerifiedRevocation{own}, now); err != nil {
				t.Error(err)
			}
		} else {
			r.Learn(eviction)
		}
		if got := r.texts(); !slices.Equal(got, []string{"a evict k 0"}) {
			t.Errorf("revoked by %s: %d count, want the revocation of k alone", by, len(got))
		}
	}
}

// Revocations survive a restart, even if their keeper's issuer is unknown. A damaged file is renamed and
// logged. A file of another cluster stays in place and causes an error.
func TestRevocationsAfterARestart(t *testing.T) {
	c := newCluster(t, "demo")
	var log strings.Builder
	logger := slog.New(slog.NewTextHandler(&log, nil))
	folder := persist.Folder{Path: t.TempDir(), Cluster: c.root.Trust().Cluster(), Logger: logger}
	load := func() *Revocations {
		t.Helper()
		r := NewRevocations(RevocationsConfig{Trust: c.root.Trust(), Logger: logger, Clock: fixedClock(now)})
		if err := r.Load(folder, now); err != nil {
			t.Fatal(err)
		}
		return r
	}
	first := c.revocations()
	if err := first.Load(folder, now); err != nil {
		t.Fatal(err)
	}
	first.Learn(slices.Concat(c.sign(c.keeper("a"), parseRevocation("a ban x 1")), c.sign(c.keeper("b"), parseRevocation("b evict y 2"))))
	if again := load(); len(again.List()) != 2 || again.Digest() != first.Digest() || log.Len() > 0 {
		t.Errorf("after a restart %q counts, want %q; log: %s", again.texts(), first.texts(), log.String())
	}
	path := folder.File(RevocationsFile)
	whole := must(os.ReadFile(path))(t)
	items := first.Revocations()
	half := must(wire.BatchAllRevocations.Append(nil, items[:3]))(t)
	other := must(wire.BatchAllRevocations.Append(nil, [][]byte{items[0], items[1], items[2], []byte("x")}))(t)
	for what, content := range map[string][]byte{
		"cut off":                        whole[:len(whole)-1],
		"without the last credential":    append(persist.Header(folder.Cluster, half), half...),
		"with a credential that is none": append(persist.Header(folder.Cluster, other), other...),
		"of one byte that is different":  append(bytes.Clone(whole[:len(whole)-1]), whole[len(whole)-1]^1),
	} {
		log.Reset()
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := load().texts(); len(got) > 0 || !strings.Contains(log.String(), path) {
			t.Errorf("%s: %q counts, and the log says %q", what, got, log.String())
		}
		if aside, err := os.ReadFile(path + ".bad"); err != nil || !bytes.Equal(aside, content) {
			t.Errorf("%s: it is not put aside: %v", what, err)
		}
	}
	if err := os.WriteFile(path, whole, 0o600); err != nil {
		t.Fatal(err)
	}
	folder.Cluster = newCluster(t, "other").root.Trust().Cluster()
	if err := c.revocations().Load(folder, now); !errors.Is(err, pki.ErrForeign) {
		t.Errorf("in another cluster: got %v, want ErrForeign", err)
	}
	if _, err := os.Stat(path); err != nil {
		t.Errorf("another cluster's file is gone: %v", err)
	}
}

// If the disk cannot be written, revocations from other nodes still take effect. The node's own revocations
// fail.
func TestUnwritableDiskBlocksOnlyOwnRevocations(t *testing.T) {
	c := newCluster(t, "demo")
	a := c.keeper("a")
	r := c.revocations()
	unwritten := persist.NewWriteFailures(r.config.Logger)
	r.config.WriteFailures = unwritten
	folder := persist.Folder{Path: filepath.Join(t.TempDir(), "state"), Cluster: c.root.Trust().Cluster(), Logger: r.config.Logger}
	if err := r.Load(folder, now); err != nil {
		t.Fatal(err)
	}
	signed := must(wire.ParseRevocation(c.sign(a, parseRevocation("a evict y 1"))[0]))(t)
	own := must(VerifyRevocation(r.config.Trust, signed, a.credential, now))(t)
	if err := r.AddOwn([]*VerifiedRevocation{own}, now); err == nil || len(r.List()) > 0 || !unwritten.Has(RevocationsFile) {
		t.Errorf("of our own: got %v, and %q counts, or that is not noted", err, r.texts())
	}
	unwritten.RecordResult(RevocationsFile, nil)
	r.Learn(c.sign(a, parseRevocation("a evict x 1")))
	if len(r.List()) != 1 || !unwritten.Has(RevocationsFile) {
		t.Errorf("of others: %q counts, want that it does and is noted", r.texts())
	}
	if err := os.Mkdir(folder.Path, 0o700); err != nil {
		t.Fatal(err)
	}
	r.RetrySave()
	again := c.revocations()
	if err := again.Load(folder, now); err != nil || unwritten.Has(RevocationsFile) || again.Digest() != r.Digest() {
		t.Errorf("with space again: got %v, and %q is kept", err, again.texts())
	}
}

// A keeper has lifted the root key's ban of k, and k was installed again.
func TestKeeperRevokesAgainAfterTheEndOfItsBanByTheRootKey(t *testing.T) {
	c := newCluster(t, "demo")
	keepers, r := c.keepers(), c.revocations()
	key := keyOf("the new k")
	issued := must(c.issuer.Node(pki.NodeRequest{
		Name: "k", SigningKey: key.Public().(ed25519.PublicKey), AgreementKey: [32]byte{9},
		Roles: []pki.Role{pki.RoleKeeper},
	}, now.Add(time.Second)))(t)
	keepers["k"] = identity{"k", key, issued.Credential}
	for _, text := range []string{"root ban k 1", "a unban k 2", "k evict x 1500"} {
		one := parseRevocation(text)
		r.Learn(c.sign(keepers[one.Keeper], one))
	}
	if got, want := r.texts(), []string{"a unban k 2", "k evict x 1500"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
