package issuer

import (
	"crypto"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/binary"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/authority"
	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// signList signs a trust list with the root key of the lab.
func (l *lab) signList(list pki.TrustList) []byte {
	l.t.Helper()
	raw, err := l.authority.SignTrustList(list, l.now)
	l.now = l.now.Add(time.Second) // the command waits for the next second
	if err != nil {
		l.t.Fatal(err)
	}
	return raw
}

func (l *lab) addList(raw []byte) {
	l.t.Helper()
	if _, err := l.authority.Trust().AddTrustList(raw); err != nil {
		l.t.Fatal(err)
	}
}

func wantEndedByTrustList(t *testing.T, name string, answer *enroll.Answer) {
	t.Helper()
	if answer.Refusal != enroll.Ended || len(answer.Chain) > 0 || !strings.Contains(answer.Detail, "trust list") {
		t.Errorf("%s: got refusal %d with %q, want an end by the trust list", name, answer.Refusal, answer.Detail)
	}
}

func TestInvitationsFromBeforeATrustListAreRefused(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	requests := map[string][]byte{
		"without an order": l.request(l.invite(i, rpcauth.Invitation{Kind: pki.KindNode, Name: "web-1"})),
		"node":             l.request(l.invite(i, node)),
		"used":             l.request(l.invite(i, rpcauth.Invitation{Kind: pki.KindNode, Name: "web-3"})),
		"several":          l.requestAs(l.invite(i, l.sharedInvitation(2)), "web-4"),
	}
	l.enroll(i, requests["used"], "")
	i.book.openInvitations[0].Order = nil // as the first release stored it
	l.addList(l.signList(pki.TrustList{}))
	for name, request := range requests {
		wantEndedByTrustList(t, name, l.enroll(i, request, ""))
	}

	l.token = l.mint("admin")
	keys := l.invite(i, node)
	l.credentialOf(l.enroll(l.start(), l.request(keys), "")) // a new invitation works, also after a restart
}

func TestNameOfAnEndedClientIsFree(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	enrollAlice := func(want enroll.Refusal) {
		t.Helper()
		keys := l.invite(i, rpcauth.Invitation{Kind: pki.KindClient, Name: "alice", Grants: []rpcauth.Grant{"admin"}})
		if answer := l.enroll(i, l.request(keys), ""); answer.Refusal != want {
			t.Fatalf("got refusal %d with %q, want %d", answer.Refusal, answer.Detail, want)
		}
	}
	enrollAlice(enroll.Granted)
	l.addList(l.signList(pki.TrustList{}))
	l.token = l.mint("admin")
	enrollAlice(enroll.Granted)
	enrollAlice(enroll.Taken)
}

func TestEndedIssuingKeyRefusesEnrollments(t *testing.T) {
	l := newLab(t, "admin")
	stolen := l.issuer("web-1")
	l.addList(l.signList(pki.TrustList{Ended: []pki.ListEntry{pki.ListEntry(stolen.KeyID())}}))
	l.token, l.authority = l.mint("admin"), stolen
	i := l.start()
	wantEndedByTrustList(t, "node", l.enroll(i, l.request(l.invite(i, node)), ""))
}

// interruptedKey is a key that calls a function before each signature.
type interruptedKey struct {
	crypto.Signer
	interrupt *func()
}

func (k interruptedKey) Sign(random io.Reader, message []byte, options crypto.SignerOpts) ([]byte, error) {
	(*k.interrupt)()
	return k.Signer.Sign(random, message, options)
}

// The issuer signs a client's certificate first, and then its token. If a trust list arrives in between, the token
// contains the pki.ListMark of that list and would pass as valid. The issuer must refuse the enrollment.
func TestListThatArrivesDuringAnEnrollmentEndsTheInvitation(t *testing.T) {
	l := newLab(t, "admin")
	list, interrupt := l.signList(pki.TrustList{}), func() {}
	by, err := pki.NewIssuer([]*x509.Certificate{l.authority.Certificate(l.now)}, interruptedKey{l.authority.Signer(), &interrupt}, l.authority.Trust())
	if err != nil {
		t.Fatal(err)
	}
	l.authority = by
	i := l.start()
	request := l.request(l.invite(i, rpcauth.Invitation{Kind: pki.KindClient, Name: "mallory", Grants: []rpcauth.Grant{"admin"}}))
	interrupt = func() { l.addList(list) }
	wantEndedByTrustList(t, "client", l.enroll(i, request, ""))
}

// The attacker has an ended issuing key and a valid client, and signs another certificate for that client.
func TestCertificateOfAnEndedKeyDoesNotExtendAClient(t *testing.T) {
	for _, isFinal := range []bool{false, true} {
		l := newLab(t, "admin")
		stolen, key := l.issuer("web-1"), newKey(t)
		public := key.Public().(ed25519.PublicKey)
		l.addList(l.signList(pki.TrustList{Ended: []pki.ListEntry{pki.ListEntry(stolen.KeyID())}}))
		request := rpcauth.TokenRequest{
			Subject: "alice", Key: public, Grants: []rpcauth.Grant{"monitor"}, Life: time.Hour, Final: isFinal,
		}
		_, token, err := rpcauth.Mint(l.authority, request, l.now)
		if err != nil {
			t.Fatal(err)
		}
		// The certificate has a life of a month, and ends before the token.
		const month = 30 * 24 * time.Hour
		forged, err := stolen.Client(pki.ClientRequest{Name: "alice", SigningKey: public, Life: pki.MinLife}, l.now)
		if err != nil {
			t.Fatal(err)
		}
		certificate, err := x509.ParseCertificate(forged.Chain[0])
		if err != nil {
			t.Fatal(err)
		}
		serial := certificate.SerialNumber.Bytes()
		binary.BigEndian.PutUint32(serial[6:], uint32(month/time.Second))
		certificate.SerialNumber.SetBytes(serial)
		former, err := rpcauth.InspectToken(token)
		if err != nil {
			t.Fatal(err)
		}
		renewed, err := authority.Issue(l.authority, authority.ClientRenewal{Certificate: certificate, Token: former}, l.now)
		if isFinal != (err != nil) {
			t.Fatalf("final token %t: got error %v, want a refusal only for a final token", isFinal, err)
		}
		if after, err := rpcauth.InspectToken(renewed.Token); err == nil && after.NotAfter.Sub(l.now) > 2*time.Hour {
			t.Errorf("got a token for %v, want about an hour", after.NotAfter.Sub(l.now))
		}
	}
}

// The first list names a node of the attacker by mistake. The attacker then signs the mark with the stolen key.
func TestMarkOfAnEndedKeyDoesNotSurviveARenewal(t *testing.T) {
	l := newLab(t, "admin")
	stolen, key := l.issuer("web-1"), newKey(t)
	public := key.Public().(ed25519.PublicKey)
	l.addList(l.signList(pki.TrustList{Nodes: []pki.ListEntry{pki.NodeEntry("web-2", public)}, Ended: []pki.ListEntry{pki.ListEntry(stolen.KeyID())}}))
	forged, err := stolen.Node(pki.NodeRequest{Name: "web-2", SigningKey: public, AgreementKey: [32]byte{9}, Life: time.Hour}, l.now)
	if err != nil {
		t.Fatal(err)
	}
	renewed, err := l.start().Renew(l.renewal(key, forged.Credential, l.now))
	if err != nil {
		t.Fatal(err)
	}
	credential := l.credentialOf(&renewed.Answer)
	l.addList(l.signList(pki.TrustList{}))
	if err := l.authority.Trust().CheckListed(credential); err == nil {
		t.Errorf("the node counts under the corrected list, want %v", pki.ErrNotListed)
	}
}
