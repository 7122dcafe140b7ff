package pkicmd

import (
	"testing"
	"time"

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
