package issuer

import (
	"crypto/ed25519"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// describeEnrollments returns the enrollments of a keeper as text, such as "alice by operator".
func (l *lab) describeEnrollments(i *Issuer) string {
	l.t.Helper()
	raw, err := i.ExchangeEnrollments(nil)
	if err != nil {
		l.t.Fatal(err)
	}
	all, err := enrollments.Parse(raw)
	if err != nil {
		l.t.Fatal(err)
	}
	var names []string
	for _, one := range all {
		names = append(names, strings.TrimSpace(string(one.Name)+" by "+string(one.Inviter)))
	}
	return strings.Join(names, ", ")
}

func clientOf(name pki.Name) rpcauth.Invitation {
	return rpcauth.Invitation{Kind: pki.KindClient, Name: name, Grants: []rpcauth.Grant{"monitor"}}
}

// Each keeper knows the inviter of each identity, also after a restart and after a renewal by another keeper.
func TestInviterIsRecorded(t *testing.T) {
	l := newLab(t, "admin")
	i, key := l.start(), newKey(t)
	if _, err := i.Enroll(l.request(l.invite(i, node)), ""); err != nil {
		t.Fatal(err)
	}
	alice, err := i.Enroll(l.signKeyRequest(l.invite(i, clientOf("alice")), enroll.KeyRequest{SigningKey: key}), "")
	if err != nil {
		t.Fatal(err)
	}
	i = l.start()
	if got, want := l.describeEnrollments(i), "web-2 by operator, alice by operator"; got != want {
		t.Errorf("after a restart: got %q, want %q", got, want)
	}
	other := l.startOtherKeeper()
	l.now = l.now.Add(50 * 24 * time.Hour)
	if answer, err := other.Renew(l.clientRenewal(key, alice.Chain[0], alice.Token)); err != nil || answer.Refusal != enroll.Granted {
		t.Fatalf("got %+v (%v)", answer, err)
	}
	if got, want := l.describeEnrollments(other), "alice by"; got != want {
		t.Errorf("another keeper: got %q, want %q", got, want)
	}
	list, err := i.ExchangeEnrollments(nil)
	if err == nil {
		_, err = other.ExchangeEnrollments(list)
	}
	if got, want := l.describeEnrollments(other), "web-2 by operator, alice by operator"; err != nil || got != want {
		t.Errorf("when it has heard of the first: got %q (%v), want %q", got, err, want)
	}
}

// Logs, the audit log and handlers identify clients by name, so a name must not be issued twice.
func TestClientNameIsNotIssuedTwice(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	if _, err := i.Enroll(l.request(l.invite(i, clientOf("alice"))), ""); err != nil {
		t.Fatal(err)
	}
	list, err := i.ExchangeEnrollments(nil)
	if err != nil {
		t.Fatal(err)
	}
	other := l.startOtherKeeper()
	if _, err := other.ExchangeEnrollments(list); err != nil {
		t.Fatal(err)
	}
	for _, i := range []*Issuer{i, other} {
		if answer, err := i.Enroll(l.request(l.invite(i, clientOf("alice"))), ""); err != nil || answer.Refusal != enroll.Taken {
			t.Errorf("got %+v (%v)", answer, err)
		}
	}
	evicted := l.now
	l.authority.Trust().SetRevoked(func(kind pki.Kind, name pki.Name, _ ed25519.PublicKey, issued time.Time) bool {
		return kind == pki.KindClient && name == "alice" && !issued.After(evicted)
	})
	l.now = l.now.Add(2 * time.Second)
	if answer, err := other.Enroll(l.request(l.invite(other, clientOf("alice"))), ""); err != nil || answer.Refusal != enroll.Granted {
		t.Errorf("after an eviction: got %+v (%v)", answer, err)
	}
	l.now = l.now.Add(pki.ClientLife + time.Hour)
	l.token = l.mint("admin")
	if answer, err := other.Enroll(l.request(l.invite(other, clientOf("alice"))), ""); err != nil || answer.Refusal != enroll.Granted {
		t.Errorf("when the former has expired: got %+v (%v)", answer, err)
	}
}

// The names of clients that commands have issued are also taken, such as the operator of the first host.
func TestNameOfCommandIssuedClientIsNotIssuedAgain(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	operator, err := rpcauth.InspectToken(l.token)
	if err != nil {
		t.Fatal(err)
	}
	byCommand := enrollments.FromToken(operator)
	byCommand.ByCommand = true
	i.ImportIssued(enrollments.List{byCommand})
	if _, err := i.ExchangeEnrollments(nil); err != nil {
		t.Fatal(err)
	}
	if answer, err := i.Enroll(l.request(l.invite(i, clientOf("operator"))), ""); err != nil || answer.Refusal != enroll.Taken || !strings.Contains(answer.Detail, "client operator already exists") {
		t.Errorf("got %+v (%v)", answer, err)
	}
}

// A client with a fixed expiry cannot extend its access by inviting another client.
func TestFinalClientCannotInviteLongerLivedClient(t *testing.T) {
	l := newLab(t, "admin")
	var err error
	_, l.token, err = rpcauth.Mint(l.authority, rpcauth.TokenRequest{
		Subject: "contractor", Key: l.key.Public().(ed25519.PublicKey), Grants: []rpcauth.Grant{"admin"}, Life: 8 * time.Hour, Final: true,
	}, l.now)
	if err != nil {
		t.Fatal(err)
	}
	i := l.start()
	for _, life := range []time.Duration{0, time.Hour, 24 * time.Hour} {
		order := clientOf(pki.Name("ci-" + strings.ToLower(life.String())))
		order.Life = life
		answer, err := i.Enroll(l.request(l.invite(i, order)), "")
		if err != nil {
			t.Fatal(err)
		}
		token, err := rpcauth.InspectToken(answer.Token)
		if err != nil {
			t.Fatal(err)
		}
		want := 8 * time.Hour
		if life == time.Hour {
			want = life
		}
		if got := token.NotAfter.Sub(l.now).Round(time.Minute); got != want || !token.IsFinal() {
			t.Errorf("a life of %v: got %v, want %v; it is an end: %t", life, got, want, token.IsFinal())
		}
	}
}

func TestMalformedEnrollmentListIsRefused(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	list, err := i.ExchangeEnrollments(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, wrong := range [][]byte{[]byte("noise"), append(slices.Clone(list), 0, 1, 0), make([]byte, enrollments.MaxSize+1)} {
		if _, err := i.ExchangeEnrollments(wrong); err == nil {
			t.Errorf("%d bytes were accepted", len(wrong))
		}
	}
	if _, err := i.ExchangeEnrollments(nil); errors.Is(err, errNameTaken) || l.describeEnrollments(i) != "" {
		t.Errorf("known are %q (%v)", l.describeEnrollments(i), err)
	}
}

// Only such a client may use the reserved revocations, so an older secret of an attacker must not count.
func TestOnlyAClientFromACommandOfTheLastHourIsRecent(t *testing.T) {
	l := newLab(t, "admin")
	issued := func(name pki.Name, age time.Duration) enrollments.Enrollment {
		begin := l.now.Add(-age - pki.Backdate).Unix()
		return enrollments.Enrollment{
			Kind: pki.KindClient, Name: name, Key: [32]byte{name[0]}, FirstBegin: begin, Begin: begin, End: begin + 86400,
		}
	}
	i := l.start()
	i.enrollmentBook.Add(l.now, issued("elsewhere", 0))
	_, recent := i.ImportIssued(enrollments.List{issued("old", 61*time.Minute), issued("rescue", 59*time.Minute)})
	if got := recent.Names(); !slices.Equal(got, []string{"rescue"}) {
		t.Errorf("got %q, want only rescue", got)
	}
}
