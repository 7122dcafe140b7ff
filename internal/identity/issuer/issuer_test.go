package issuer

import (
	"crypto/ed25519"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// lab holds the authority and the files of a keeper, and a client that may invite.
type lab struct {
	t         testing.TB
	authority *pki.Authority
	path      string
	now       time.Time
	key       ed25519.PrivateKey
	token     []byte
}

func newKey(t testing.TB) ed25519.PrivateKey {
	t.Helper()
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func newLab(t testing.TB, grants ...rpcauth.Grant) *lab {
	t.Helper()
	l := &lab{t: t, now: time.Now(), path: filepath.Join(t.TempDir(), "invitations"), key: newKey(t)}
	root := newKey(t)
	der, err := pki.NewRoot("demo", root, l.now)
	if err != nil {
		t.Fatal(err)
	}
	trust, err := pki.ParseBundle(pki.EncodeCertificates([][]byte{der}))
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	if l.authority, err = pki.NewAuthority(cert, root, trust); err != nil {
		t.Fatal(err)
	}
	l.token = l.mint(grants...)
	return l
}

func (l *lab) mint(grants ...rpcauth.Grant) []byte {
	l.t.Helper()
	_, token, err := rpcauth.Mint(l.authority, rpcauth.TokenRequest{Subject: "operator", Key: l.key.Public().(ed25519.PublicKey), Grants: grants}, l.now)
	if err != nil {
		l.t.Fatal(err)
	}
	return token
}

// start returns a new Issuer on the lab's files, as after a restart of the agent.
func (l *lab) start() *Issuer { return New(l.authority, l.path, func() time.Time { return l.now }) }

// startOtherKeeper returns the issuer of another keeper, which has no file yet.
func (l *lab) startOtherKeeper() *Issuer {
	return New(l.authority, filepath.Join(l.t.TempDir(), "invitations"), func() time.Time { return l.now })
}

// sign creates and signs an invitation like `secgossip invite`.
func (l *lab) sign(order rpcauth.Invitation) (enroll.Keys, []byte) {
	l.t.Helper()
	invitation := enroll.New(l.authority.Trust().Cluster(), l.now.Add(enroll.Life))
	keys := invitation.Keys()
	if order.Ends.IsZero() {
		order.Ends = invitation.Ends
	}
	order.Knock, order.Keeper, order.Host = keys.PreambleKey, keys.KeeperKey, keys.HostKey
	raw, err := rpcauth.SignInvitation(l.key, l.token, l.authority.Trust().Cluster(), order)
	if err != nil {
		l.t.Fatal(err)
	}
	return keys, raw
}

func (l *lab) invite(i *Issuer, order rpcauth.Invitation) enroll.Keys {
	l.t.Helper()
	keys, raw := l.sign(order)
	if err := i.Invite(raw); err != nil {
		l.t.Fatal(err)
	}
	return keys
}

// request returns the enrollment request of a host with new keys.
func (l *lab) request(keys enroll.Keys) []byte {
	l.t.Helper()
	return l.signKeyRequest(keys, enroll.KeyRequest{SigningKey: newKey(l.t), Agreement: [32]byte{9}})
}

// signKeyRequest returns the enrollment request of a host or a client with the given keys.
func (l *lab) signKeyRequest(keys enroll.Keys, wanted enroll.KeyRequest) []byte {
	l.t.Helper()
	raw, err := keys.Sign(wanted, [32]byte{}, l.authority.Trust().Cluster())
	if err != nil {
		l.t.Fatal(err)
	}
	return raw
}

var node = rpcauth.Invitation{Kind: pki.KindNode, Name: "web-2"}

func (l *lab) credentialOf(a *enroll.Answer) *pki.Credential {
	l.t.Helper()
	c, err := l.authority.Trust().VerifyCredential(a.Credential, l.now)
	if err != nil {
		l.t.Fatal(err)
	}
	return c
}

func TestInvitedNodeGetsNameAndLifeOfItsInvitation(t *testing.T) {
	l := newLab(t, "enroll:mint")
	i := l.start()
	for _, life := range []time.Duration{0, pki.MinLife} {
		order := node
		order.Life = life
		answer, err := i.Enroll(l.request(l.invite(i, order)), "")
		if err != nil {
			t.Fatal(err)
		}
		if life == 0 {
			life = NodeLife
		}
		c := l.credentialOf(answer)
		if got := c.NotAfter.Sub(l.now).Round(time.Minute); c.Name != "web-2" || got != life || len(c.Roles) > 0 {
			t.Errorf("got %s, roles %v, for %s; want %s", c.Name, c.Roles, got, life)
		}
	}
}

func TestInvitedClientGetsItsGrants(t *testing.T) {
	for _, mint := range []rpcauth.Grant{"enroll:mint", "token:mint"} {
		l := newLab(t, mint, "event:deploy-*")
		i := l.start()
		grants := []rpcauth.Grant{"event:deploy-web"}
		answer, err := i.Enroll(l.request(l.invite(i, rpcauth.Invitation{Kind: pki.KindClient, Name: "alice", Grants: grants})), "")
		if err != nil {
			t.Fatal(err)
		}
		token, err := rpcauth.NewVerifier(l.authority.Trust()).VerifyToken(answer.Token, l.now)
		if err != nil || token.Subject != "alice" || !slices.Equal(token.Grants, grants) || len(answer.Credential) > 0 {
			t.Errorf("by %s: got %+v (%v)", mint, token, err)
		}
	}
}

// A client cannot invite without the grant for it, and cannot give grants that it lacks.
func TestUnauthorizedOrInvalidInvitationsAreRefused(t *testing.T) {
	l := newLab(t, "enroll:mint", "event:deploy")
	i := l.start()
	client := rpcauth.Invitation{Kind: pki.KindClient, Name: "alice", Grants: []rpcauth.Grant{"admin"}}
	_, wide := l.sign(client)
	long := node
	long.Ends = l.now.Add(enroll.MaxLife + time.Hour)
	_, forLong := l.sign(long)
	past := node
	past.Ends = l.now.Add(-time.Second)
	_, over := l.sign(past)
	_, good := l.sign(node)
	flipped := slices.Clone(good)
	flipped[len(flipped)-1] ^= 1
	l.token = l.mint("members:read")
	_, without := l.sign(node)
	l.token = l.mint("token:mint")
	_, ofClients := l.sign(node)
	_, wideOfClients := l.sign(client)
	l.token = newLab(t, "admin").token
	for name, test := range map[string]struct {
		raw  []byte
		want error
	}{
		"more grants than its own": {wide, rpcauth.ErrGrant}, "for too long": {forLong, rpcauth.ErrNotYetValid}, "over": {over, rpcauth.ErrExpired},
		"a flipped bit": {flipped, rpcauth.ErrSignature}, "no grant": {without, rpcauth.ErrGrant}, "noise": {[]byte("invite"), rpcauth.ErrMalformed},
		"a node, by who may invite clients": {ofClients, rpcauth.ErrGrant}, "more grants, by the same": {wideOfClients, rpcauth.ErrGrant},
	} {
		if err := i.Invite(test.raw); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", name, err, test.want)
		}
	}
	if all := i.OpenInvitations(); len(all) > 0 {
		t.Errorf("%d invitations are alive", len(all))
	}
	if err := i.Invite(good); err != nil {
		t.Error(err)
	}
}

func TestInvitationWorksForOneHostAndForTenMinutes(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	keys := l.invite(i, node)
	mine, other := l.request(keys), l.request(keys)
	first, err := i.Enroll(mine, "")
	if err != nil {
		t.Fatal(err)
	}
	// Repeat the request as after a lost answer, with and without a restart of the keeper.
	for _, i := range []*Issuer{i, l.start()} {
		again, err := i.Enroll(mine, "")
		if err != nil || string(again.Credential) != string(first.Credential) {
			t.Errorf("the same keys got another answer: %+v (%v)", again, err)
		}
		if refused, err := i.Enroll(other, ""); err != nil || refused.Refusal != enroll.Used {
			t.Errorf("other keys got %+v (%v)", refused, err)
		}
	}
	late := l.request(l.invite(i, rpcauth.Invitation{Kind: pki.KindNode, Name: "web-3"}))
	l.now = l.now.Add(enroll.Life)
	if refused, err := i.Enroll(late, ""); err != nil || refused.Refusal != enroll.Ended || len(i.OpenInvitations()) > 0 {
		t.Errorf("after its time: got %+v (%v), %d alive", refused, err, len(i.OpenInvitations()))
	}
}

// A replay of the client's signed invitation cannot enroll a second host.
func TestInvitationCannotBeRepeated(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	keys, raw := l.sign(node)
	if err := i.Invite(raw); err != nil {
		t.Fatal(err)
	}
	if _, err := i.Enroll(l.request(keys), ""); err != nil {
		t.Fatal(err)
	}
	if err := i.Invite(raw); err == nil {
		t.Error("an invitation that was used is alive again")
	}
	if refused, err := i.Enroll(l.request(keys), ""); err != nil || refused.Refusal != enroll.Used {
		t.Errorf("got %+v (%v)", refused, err)
	}
}

// A lost invitation must stop working when the operator creates a replacement.
func TestNewInvitationReplacesTheUnusedOneOfItsName(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	lost := l.request(l.invite(i, node))
	keys := l.invite(i, node)
	if answer, err := i.Enroll(lost, ""); err == nil {
		t.Errorf("the one before still works: %+v", answer)
	}
	if answer, err := i.Enroll(l.request(keys), ""); err != nil || answer.Refusal != enroll.Granted {
		t.Errorf("got %+v (%v)", answer, err)
	}
}

func TestInvitationsAreBounded(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	for n := range MaxInvitations {
		l.invite(i, rpcauth.Invitation{Kind: pki.KindNode, Name: pki.Name("web-" + strings.Repeat("1", n/8+1) + string(rune('0'+n%8)))})
	}
	if _, raw := l.sign(node); !errors.Is(i.Invite(raw), ErrFull) {
		t.Errorf("there are %d invitations", len(i.OpenInvitations()))
	}
	if content, err := os.ReadFile(l.path); err != nil || len(content) > maxFileSize/4 {
		t.Errorf("the file has %d bytes (%v)", len(content), err)
	}
	l.now = l.now.Add(enroll.Life)
	l.invite(i, node)
}

// A rollout invites and enrolls one host after another.
func TestUsedInvitationsDoNotBlockNewInvitations(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	var first []byte
	var last enroll.Keys
	for n := range MaxInvitations + 10 {
		keys, raw := l.sign(rpcauth.Invitation{Kind: pki.KindClient, Name: pki.Name(fmt.Sprintf("ci-%d", n)), Grants: []rpcauth.Grant{"monitor"}})
		if err := i.Invite(raw); err != nil {
			t.Fatal(err)
		}
		if answer, err := i.Enroll(l.request(keys), ""); err != nil || answer.Refusal != enroll.Granted {
			t.Fatalf("got %+v (%v)", answer, err)
		}
		last = keys
		if first == nil {
			first = raw
		}
	}
	for _, i := range []*Issuer{i, l.start()} {
		if got := len(i.OpenInvitations()); got != MaxInvitations {
			t.Errorf("hosts can come with %d invitations, want %d", got, MaxInvitations)
		}
		if err := i.Invite(first); !errors.Is(err, rpcauth.ErrExpired) {
			t.Errorf("the first one again: got %v, want that it was used", err)
		}
		if answer, err := i.Enroll(l.request(last), ""); err != nil || answer.Refusal != enroll.Used {
			t.Errorf("a second host with the last one: got %+v (%v)", answer, err)
		}
	}
}

// Even with the maximum number of invitations, the file can be read after a restart.
func TestRememberedInvitationsFitTheirFile(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	full := invitation{
		Name: pki.Name(strings.Repeat("n", 63)), Ends: l.now.Add(enroll.Life).Unix(), Host: make([]byte, 32),
		UsedAt: l.now.Unix(), Answer: make([]byte, 5<<10),
	}
	all := invitationBook{openInvitations: slices.Repeat([]invitation{full}, MaxInvitations+maxUsedInvitations)}
	all.closeUsedInvitations()
	i.mu.Lock()
	err := i.saveLocked(all)
	i.mu.Unlock()
	if again := l.start(); err != nil || again.LoadError() != nil || len(again.book.usedInvitations) != maxUsedInvitations || len(again.OpenInvitations()) != MaxInvitations {
		t.Errorf("%d are used and %d open (%v, %v), want %d and %d", len(again.book.usedInvitations), len(again.OpenInvitations()), err, again.LoadError(), maxUsedInvitations, MaxInvitations)
	}
}

// A thousand hosts are enrolled in ten minutes.
func TestHostsOfARolloutAreAllInvited(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	l := newLab(t, "admin")
	i := l.start()
	i.file.writeFile = func(string, []byte) error { return nil } // skip the disk, which would take most of the time
	for n := range 1000 {
		order := node
		order.Name = pki.Name(fmt.Sprintf("web-%d", n))
		if answer, err := i.Enroll(l.request(l.invite(i, order)), ""); err != nil || answer.Refusal != enroll.Granted {
			t.Fatalf("host %d: got %+v (%v)", n, answer, err)
		}
	}
}

// A disk write can take seconds. Callers that wait during a write share the next write.
func TestInvitationsShareWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "admin")
		i := l.start()
		full, writes := errors.New("no space left on device"), 0
		i.file.writeFile = func(string, []byte) error {
			time.Sleep(time.Second)
			writes++
			if writes == 3 {
				return full
			}
			return nil
		}
		invite := func(name string, want error) func() {
			order := node
			order.Name = pki.Name(name)
			_, raw := l.sign(order)
			return func() {
				if err := i.Invite(raw); !errors.Is(err, want) {
					t.Errorf("%s: got %v, want %v", name, err, want)
				}
			}
		}
		var all sync.WaitGroup
		all.Go(invite("web-0", nil)) // starts the first write
		synctest.Wait()
		for n := range 20 {
			all.Go(invite(fmt.Sprintf("web-%d", n+1), nil))
		}
		synctest.Wait()
		if got := len(i.OpenInvitations()); got != 0 {
			t.Errorf("%d that are not on disk are alive", got)
		}
		all.Wait()
		if got := len(i.OpenInvitations()); got != 21 || writes != 2 {
			t.Errorf("%d are alive after %d writes, want 21 after 2", got, writes)
		}
		// A change that depends on a failed change fails, too.
		all.Go(invite("db-0", full))
		synctest.Wait()
		all.Go(invite("db-1", full))
		all.Wait()
		invite("db-2", nil)()
		if got := len(l.start().OpenInvitations()) + len(i.OpenInvitations()); got != 22 || writes != 4 {
			t.Errorf("%d are alive after %d writes, want 22 after 4", got, writes)
		}
	})
}

func TestBannedNameIsNeitherInvitedNorEnrolled(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	keys := l.invite(i, node)
	l.authority.Trust().SetRevoked(func(kind pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool {
		return kind == pki.KindNode && name == "web-2"
	})
	if answer, err := i.Enroll(l.request(keys), ""); err != nil || answer.Refusal != enroll.Taken {
		t.Errorf("got %+v (%v)", answer, err)
	}
	if _, raw := l.sign(node); !errors.Is(i.Invite(raw), ErrBanned) {
		t.Error("a banned name was invited")
	}
}

// The issuer returns no invitation or identity that is not on disk.
func TestFullDiskIssuesNothing(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	request := l.request(l.invite(i, node))
	full := errors.New("no space left on device")
	i.file.writeFile = func(string, []byte) error { return full }
	if _, raw := l.sign(rpcauth.Invitation{Kind: pki.KindNode, Name: "web-3"}); !errors.Is(i.Invite(raw), full) {
		t.Error("an invitation that is not on disk is alive")
	}
	if answer, err := i.Enroll(request, ""); !errors.Is(err, full) || answer.Refusal != enroll.CannotSign || len(answer.Credential) > 0 {
		t.Errorf("got %+v (%v)", answer, err)
	}
	i.file.writeFile = disk.Write
	if answer, err := i.Enroll(request, ""); err != nil || answer.Refusal != enroll.Granted {
		t.Errorf("with space: got %+v (%v)", answer, err)
	}
}

func TestDamagedInvitationFileYieldsNoInvitations(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	request := l.request(l.invite(i, node))
	good, err := os.ReadFile(l.path)
	if err != nil {
		t.Fatal(err)
	}
	foreign := newLab(t, "admin")
	foreign.path = l.path
	if foreign.start().LoadError() == nil {
		t.Error("the invitations of another cluster are taken")
	}
	for _, cut := range []int{0, 1, len(good) / 2, len(good) - 1} {
		if err := os.WriteFile(l.path, good[:cut], 0o600); err != nil {
			t.Fatal(err)
		}
		i := l.start()
		if answer, err := i.Enroll(request, ""); i.LoadError() == nil || err == nil {
			t.Errorf("cut at %d: got %+v", cut, answer)
		}
	}
}

// crashingKeeper is an issuer that is killed at random steps of its disk writes. Its pending answers are then
// lost.
type crashingKeeper struct {
	lab *lab

	mu       sync.RWMutex // write-locked during a restart
	issuer   *Issuer
	isKilled atomic.Bool
	kills    int
}

var errKilled = errors.New("killed")

func (k *crashingKeeper) put(path string, content []byte) error {
	if k.isKilled.Load() {
		return errKilled
	}
	switch rand.N(4) {
	case 0: // before the write
		k.isKilled.Store(true)
		return errKilled
	case 1: // after the write
		if err := disk.Write(path, content); err != nil {
			return err
		}
		k.isKilled.Store(true)
		return errKilled
	}
	return disk.Write(path, content)
}

func (k *crashingKeeper) start() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.issuer == nil || k.isKilled.Load() {
		k.issuer = k.lab.start()
		k.isKilled.Store(false)
		k.issuer.file.writeFile = k.put
		k.kills++
	}
}

func (k *crashingKeeper) enroll(request []byte) *enroll.Answer {
	k.mu.RLock()
	defer k.mu.RUnlock()
	answer, err := k.issuer.Enroll(request, "")
	if err != nil || k.isKilled.Load() {
		return nil
	}
	return answer
}

// 1,000 hosts use one invitation concurrently while the keeper crashes at random steps. At most one host gets
// a certificate.
func TestOneInvitationMakesAtMostOneIdentity(t *testing.T) {
	const hosts = 1000
	rounds := 20
	if testing.Short() {
		rounds = 2
	}
	l := newLab(t, "admin")
	for range rounds {
		k := &crashingKeeper{lab: l}
		k.start()
		keys, raw := l.sign(node)
		for k.issuer.Invite(raw) != nil || k.isKilled.Load() { // retry until an invitation is stored
			k.start()
			keys, raw = l.sign(node)
		}
		requests := make([][]byte, hosts)
		for n := range requests {
			requests[n] = l.request(keys)
		}
		granted := make([]*enroll.Answer, hosts)
		var all sync.WaitGroup
		for n, request := range requests {
			all.Go(func() {
				for range 5 { // retry after lost answers
					if answer := k.enroll(request); answer != nil {
						if answer.Refusal == enroll.Granted {
							granted[n] = answer
						}
						return
					}
					k.start()
				}
			})
		}
		all.Wait()
		var identities []string
		for _, answer := range granted {
			if answer != nil {
				identities = append(identities, string(answer.Credential))
			}
		}
		if len(identities) > 1 {
			t.Fatalf("%d hosts got a certificate", len(identities))
		}
		if err := os.Remove(l.path); err != nil {
			t.Fatal(err)
		}
	}
}

func FuzzFileOfInvitationsHasOneEncoding(f *testing.F) {
	l := newLab(f, "admin")
	i := l.start()
	if _, err := i.Enroll(l.request(l.invite(i, node)), ""); err != nil {
		f.Fatal(err)
	}
	raw, err := os.ReadFile(l.path)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(raw)
	f.Fuzz(func(t *testing.T, raw []byte) {
		all, err := i.file.parseInvitationsFile(raw)
		if err != nil {
			return
		}
		again := i.file
		again.writeFile = func(_ string, content []byte) error {
			if string(content) != string(raw) {
				t.Errorf("%x is written as %x", raw, content)
			}
			return nil
		}
		if err := again.writeBook(all); err != nil {
			t.Error(err)
		}
	})
}

// Two hosts with the same name would keep replacing each other. The host that has used the invitation can
// still fetch its answer again.
func TestNameOfALiveMemberIsNotIssued(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	request := l.request(l.invite(i, node))
	if refused, err := i.Enroll(request, "web-2 is alive"); err != nil || refused.Refusal != enroll.Taken || refused.Detail != "web-2 is alive" {
		t.Errorf("got %+v (%v), want it to be taken", refused, err)
	}
	first, err := i.Enroll(request, "")
	if err != nil || first.Refusal != enroll.Granted {
		t.Fatalf("when that is gone: got %+v (%v)", first, err)
	}
	if again, err := i.Enroll(request, "web-2 is alive"); err != nil || string(again.Credential) != string(first.Credential) {
		t.Errorf("the same host again: got %+v (%v)", again, err)
	}
}

func TestInvitationIsForBothKeysOfAHost(t *testing.T) {
	l := newLab(t, "admin")
	i, key := l.start(), newKey(t)
	keys := l.invite(i, node)
	for agreement, want := range []enroll.Refusal{enroll.Granted, enroll.Used} {
		request := l.signKeyRequest(keys, enroll.KeyRequest{SigningKey: key, Agreement: [32]byte{9, byte(agreement)}})
		if answer, err := i.Enroll(request, ""); err != nil || answer.Refusal != want {
			t.Errorf("agreement key %d: got %+v (%v), want %d", agreement, answer, err, want)
		}
	}
}

// An operator needs the list to find the id of a token to revoke.
func TestTokenOfAnInvitedClientIsListed(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	if _, err := i.Enroll(l.request(l.invite(i, rpcauth.Invitation{Kind: pki.KindClient, Name: "alice", Grants: []rpcauth.Grant{"monitor"}})), ""); err != nil {
		t.Fatal(err)
	}
	if all, err := i.issuedTokens.List(l.now); err != nil || len(all) != 1 || all[0].Subject != "alice" {
		t.Errorf("got %+v (%v), want the token of alice", all, err)
	}
}

func TestLifeOfAnInvitationHasLimits(t *testing.T) {
	l := newLab(t, "admin")
	for _, life := range []time.Duration{time.Second, pki.MinLife - time.Second, pki.RootLife + time.Second} {
		order := node
		order.Life, order.Ends, order.Host = life, l.now.Add(time.Minute), make([]byte, 32)
		if _, err := rpcauth.SignInvitation(l.key, l.token, l.authority.Trust().Cluster(), order); err == nil {
			t.Errorf("one for %s is signed", life)
		}
	}
}

// Threat K15: the revocation of a client also ends its unused invitations.
func TestInvitationOfRevokedClientIsRefused(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	used, unused := l.request(l.invite(i, node)), l.request(l.invite(i, rpcauth.Invitation{Kind: pki.KindClient, Name: "mallory", Grants: []rpcauth.Grant{"admin"}}))
	first, err := i.Enroll(used, "")
	if err != nil {
		t.Fatal(err)
	}
	l.authority.Trust().SetRevoked(func(kind pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool {
		return kind == pki.KindClient && name == "operator"
	})
	for _, i := range []*Issuer{i, l.start()} {
		if answer, err := i.Enroll(unused, ""); !errors.Is(err, pki.ErrRevoked) || answer.Refusal != enroll.Ended || !strings.Contains(answer.Detail, "operator") {
			t.Errorf("got %+v (%v)", answer, err)
		}
	}
	if again, err := i.Enroll(used, ""); err != nil || string(again.Credential) != string(first.Credential) {
		t.Errorf("a host that has its certificate: got %+v (%v)", again, err)
	}
}
