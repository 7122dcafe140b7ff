package issuer

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// Threat K20: `evict --with-invited` ends only the certificates up to the recorded date.
func TestRepeatedRequestIsRecordedBeforeItsAnswer(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	request := l.requestAs(l.invite(i, l.sharedInvitation(9)), "web-1")
	l.now = l.now.Add(time.Minute)
	l.enroll(i, request, "")
	l.now = l.now.Add(time.Minute)

	unblock := block(t, filepath.Join(filepath.Dir(l.path), "enrollments"))
	if answer, err := i.Enroll(request, ""); err == nil || answer.Refusal != enroll.CannotSign {
		t.Errorf("with a full disk: got refusal %d (%v), want %d", answer.Refusal, err, enroll.CannotSign)
	}
	unblock()
	issued := l.credentialOf(l.enroll(i, request, ""))
	recorded := l.start().enrollmentBook.All().FindByName(pki.KindNode, "web-1")
	if len(recorded) != 1 || recorded[0].Begin != issued.NotBefore.Unix() || recorded[0].Inviter != "operator" {
		t.Errorf("after a restart: got %+v, want a guest of operator that begins at %d", recorded, issued.NotBefore.Unix())
	}
}

func TestNodeIsRenewedAlthoughItCannotBeRecorded(t *testing.T) {
	l, key := newLab(t, "admin"), newKey(t)
	i := l.start()
	own := l.enroll(i, l.signKeyRequest(l.invite(i, node), enroll.KeyRequest{SigningKey: key, Agreement: [32]byte{9}}), "")
	block(t, filepath.Join(filepath.Dir(l.path), "enrollments"))
	l.now = l.now.Add(time.Hour)
	request, err := enroll.Renewal{Credential: own.Credential, IssuedAt: l.now}.Sign(key, l.authority.Trust().Cluster())
	if err != nil {
		t.Fatal(err)
	}
	if got, err := i.Renew(request); err != nil || got.Refusal != enroll.Granted {
		t.Errorf("got %+v (%v), want a certificate", got, err)
	}
}

// Threat K21: the newer certificate would give the name back to the first key.
func TestRepeatedRequestTakesNoNameFromASuccessor(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	order := l.sharedInvitation(9)
	order.Ends = l.now.Add(24 * time.Hour)
	request := l.requestAs(l.invite(i, order), "web-1")
	l.enroll(i, request, "")
	l.now = l.now.Add(2 * nameReservationTime)
	if got := l.enroll(i, request, "a node called web-1 is alive"); got.Refusal != enroll.Taken {
		t.Errorf("with a successor: got refusal %d, want %d", got.Refusal, enroll.Taken)
	}
	if got := l.enroll(i, request, ""); got.Refusal != enroll.Granted {
		t.Errorf("without a successor: got refusal %d, want a certificate", got.Refusal)
	}
}

// Threat K21: a connection stays open while its invitation ends, and a second invitation gets the same key.
func TestKeyOfAnEndedInvitationServesNoOtherInvitation(t *testing.T) {
	for name, end := range map[string]func(*lab, *Issuer){
		"replaced": func(l *lab, i *Issuer) { l.invite(i, node) },
		"expired":  func(l *lab, _ *Issuer) { l.now = l.now.Add(enroll.Life + 10*time.Second) },
	} {
		l := newLab(t, "enroll:mint")
		i := l.start()
		keys, first := l.sign(node)
		if err := errors.Join(i.Invite(first), i.Invite(first)); err != nil {
			t.Fatalf("an invitation that is sent twice: got %v, want no error", err)
		}
		end(l, i)
		order := l.sharedInvitation(9)
		order.Ends = l.now.Add(enroll.Life)
		order.Knock, order.Keeper, order.Host = keys.PreambleKey, keys.KeeperKey, keys.HostKey
		second, err := rpcauth.SignInvitation(l.key, l.token, l.authority.Trust().Cluster(), order)
		if err != nil {
			t.Fatal(err)
		}
		if err := i.Invite(second); !errors.Is(err, rpcauth.ErrExpired) {
			t.Errorf("%s: got %v, want %v", name, err, rpcauth.ErrExpired)
		}
	}
}
