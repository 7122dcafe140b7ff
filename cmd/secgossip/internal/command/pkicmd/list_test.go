package pkicmd

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

func TestRenewedClientIsOverdueOnlyInTheLastThirdOfItsLifetime(t *testing.T) {
	const day = 24 * time.Hour
	first := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, renewed := range []time.Time{first, first.Add(50 * day), first.Add(900 * day)} {
		token := &rpcauth.Token{ID: [16]byte{1}, NotBefore: first, NotAfter: renewed.Add(pki.ClientLife)}
		for age, want := range map[time.Duration]bool{day: false, 60 * day: false, 61 * day: true} {
			if got := tokenView(token, renewed.Add(age)).IsOverdue; got != want {
				t.Errorf("%v after the renewal at %v: overdue %t, want %t", age, renewed, got, want)
			}
		}
	}
}

func TestLaptopShowsTheExpiryOfTheTokenInUse(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	termUntil := func(left time.Duration) *secgossipv1.Certificate {
		return &secgossipv1.Certificate{Signed: timestamppb.New(now.Add(-85 * day)), Until: timestamppb.New(now.Add(left))}
	}
	client := &secgossipv1.Enrollment{Client: true, Name: "ci", Certificate: termUntil(89 * day)}
	if got := EnrolledView(client); !got.ExpiresAt.Equal(now.Add(89*day)) || got.EndsSoon {
		t.Errorf("without a token in use: got %+v, want the date of the latest renewal", got)
	}
	client.TokenInUse, client.EndsSoon = termUntil(4*day), true
	if got := EnrolledView(client); !got.ExpiresAt.Equal(now.Add(4*day)) || !got.EndsSoon {
		t.Errorf("got %+v, want 4 days and a warning", got)
	}
}
