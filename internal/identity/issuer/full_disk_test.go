package issuer

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// Each run of `secgossip enroll` generates new keys, so the second attempt of a host differs from the first.

func TestHostOfASharedInvitationEnrollsWhenTheDiskOfTheKeeperHasSpaceAgain(t *testing.T) {
	l := newLab(t, "admin")
	i := l.start()
	keys := l.invite(i, l.sharedInvitation(9))
	full := errors.New("no space left on device")
	i.file.writeFile = func(string, []byte) error { return full }
	if answer, err := i.Enroll(l.requestAs(keys, "web-1"), ""); !errors.Is(err, full) || answer.Refusal != enroll.CannotSign {
		t.Fatalf("without space: got %+v (%v), want a refusal for now", answer, err)
	}
	i.file.writeFile = disk.Write
	if got := l.enroll(i, l.requestAs(keys, "web-1"), ""); got.Refusal != enroll.Granted {
		t.Errorf("with space: got refusal %d (%s), want a certificate, because no other host has enrolled", got.Refusal, got.Detail)
	}
}

// The invitation file is written successfully, but the write of another file fails.
func TestInvitationIsNotUsedUpByAFailedWrite(t *testing.T) {
	client := rpcauth.Invitation{Kind: pki.KindClient, Name: "alice", Grants: []rpcauth.Grant{"event:deploy"}}
	for name, test := range map[string]struct {
		order   rpcauth.Invitation
		blocked string // a file or folder that cannot be written
	}{
		"node, enrollments":   {node, "enrollments"},
		"client, enrollments": {client, "enrollments"},
		"client, tokens":      {client, "issued"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, "admin")
			i := l.start()
			keys := l.invite(i, test.order)
			path := filepath.Join(filepath.Dir(l.path), test.blocked)
			unblock := block(t, path)
			if answer, err := i.Enroll(l.request(keys), ""); err == nil || answer.Refusal != enroll.CannotSign {
				t.Fatalf("got %+v (%v), want a refusal for now", answer, err)
			}
			unblock()
			i = l.start()
			if got := l.enroll(i, l.request(keys), ""); got.Refusal != enroll.Granted {
				t.Errorf("next try: got refusal %d (%s), want a certificate, because no host has one by this invitation", got.Refusal, got.Detail)
			}
		})
	}
}

// block makes writes to a path fail, for a file or a folder, until unblock is called.
func block(t *testing.T, path string) (unblock func()) {
	t.Helper()
	if err := errors.Join(os.RemoveAll(path), os.MkdirAll(filepath.Join(path, "folder"), 0o700)); err != nil {
		t.Fatal(err)
	}
	if filepath.Base(path) == "issued" {
		if err := errors.Join(os.RemoveAll(path), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return func() {
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
	}
}
