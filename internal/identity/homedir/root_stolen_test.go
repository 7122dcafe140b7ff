package homedir

import (
	"crypto/ed25519"
	"errors"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/rootplan"
	"github.com/secgossip/secgossip/pki"
)

func TestLimitOfRootKeysIsCheckedFirst(t *testing.T) {
	skipIfShort(t)
	h := copyOf(t, homes(t).keeper)
	order := ReplaceRootOptions{Root: ask(passphrase), NewRoot: ask(passphrase), IsRepeat: true}
	for range rootplan.MaxRoots - 1 {
		if err := runSuccession(h, order, skipNotification); err != nil {
			t.Fatal(err)
		}
	}
	plan := Recovery{home: h, trust: homesTrust(t, h)}
	plan.stolenID, _ = plan.trust.NewestRoot()
	if err := plan.CheckRootReplacement(); err == nil {
		t.Errorf("got no error after %d root keys", rootplan.MaxRoots)
	}
}

func TestNewRootKeyRepeatsNoListOfTheThief(t *testing.T) {
	skipIfShort(t)
	h := copyOf(t, homes(t).keeper)
	trust, honest := homesTrust(t, h), make(ed25519.PublicKey, ed25519.PublicKeySize)
	old, err := h.Root().unlockRoot(trust, ask(passphrase))
	if err != nil {
		t.Fatal(err)
	}
	defer destroyKey(old)
	sign := func(ended pki.ListEntry) []byte {
		list, err := old.SignTrustList(pki.TrustList{Ended: []pki.ListEntry{ended}}, time.Now())
		if _, addErr := trust.AddTrustList(list); errors.Join(err, addErr) != nil {
			t.Fatal(err, addErr)
		}
		return list
	}
	stolen := &StolenRoot{ID: old.KeyID(), List: sign(pki.ListEntry{1})}
	sign(pki.KeyEntry(honest))
	if !stolen.HasOtherList(trust) {
		t.Error("the thief's list counts as the own list")
	}
	next, err := h.Root().Replace(
		ReplaceRootOptions{Trust: trust, Root: ask(passphrase), NewRoot: ask(newPassphrase), WorkFactor: 15}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer next.Close()
	list, err := next.RepeatTrustList(stolen)
	if _, addErr := trust.AddTrustList(list); errors.Join(err, addErr) != nil {
		t.Fatal(err, addErr)
	}
	if trust.HasEnded(honest) || stolen.HasOtherList(trust) {
		t.Error("the new root key has repeated the thief's list")
	}
}
