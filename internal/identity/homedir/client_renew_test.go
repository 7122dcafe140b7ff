package homedir

import (
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// renewClient returns a renewed certificate chain and token for c, signed by keeper at the time now.
func renewClient(t *testing.T, keeper Home, c *Client, now time.Time) (chain [][]byte, token []byte) {
	t.Helper()
	by, err := keeper.CA().LoadIssuer(Unlock{}, c.Trust)
	if err != nil {
		t.Fatal(err)
	}
	defer by.Signer().(*keyring.SigningKey).Destroy()
	issued, err := by.RenewClient(c.Certificate.Leaf, now)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := rpcauth.ParseTokenText(c.Token)
	if err != nil {
		t.Fatal(err)
	}
	former, err := rpcauth.InspectToken(raw)
	if err != nil {
		t.Fatal(err)
	}
	token, err = rpcauth.Renew(by, former, pki.TermOf(c.Certificate.Leaf).Life, now)
	if err != nil {
		t.Fatal(err)
	}
	return issued.Chain, token
}

func TestRenewedClientIsInItsFiles(t *testing.T) {
	f := homes(t)
	h := copyOf(t, f.client)
	now := time.Now().Add(time.Minute)
	before, err := h.Client().Load(now)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(h.filePath(fileClientToken), 0o400); err != nil {
		t.Fatal(err)
	}
	chain, token := renewClient(t, f.keeper, before, now)
	renewed, err := withRenewedIdentity(before, chain, token, now)
	if err != nil {
		t.Fatal(err)
	}
	files, err := LockClientFiles(before)
	if err != nil {
		t.Fatal(err)
	}
	if second, err := LockClientFiles(before); !errors.Is(err, ErrNotReplaceable) {
		t.Errorf("two renew it at once: %v (%v)", second, err)
	}
	if err := os.WriteFile(h.filePath(fileClientToken+".new"), []byte("half"), 0o600); err != nil { // left by a killed renewal
		t.Fatal(err)
	}
	if err := files.Write(renewed); err != nil {
		t.Fatal(err)
	}
	files.Close()
	after, err := h.Client().Load(now)
	if err != nil || after.Token != renewed.Token || !after.Certificate.Leaf.NotAfter.After(before.Certificate.Leaf.NotAfter) {
		t.Errorf("the home holds %+v (%v)", after, err)
	}
	if info, err := os.Stat(h.filePath(fileClientToken)); err != nil || info.Mode().Perm() != 0o400 {
		t.Errorf("the token has another mode: %v (%v)", info.Mode(), err)
	}
	if entries, err := os.ReadDir(h.filePath("client")); err != nil || len(entries) != 4 {
		t.Errorf("client/ holds %v (%v)", entries, err)
	}
	// A running program picks up a renewal by another process.
	if again := RereadClient(before, now); again.Token != renewed.Token {
		t.Error("the new files are not seen")
	}
	if again := RereadClient(after, now); again != after {
		t.Error("files that are in use count as new")
	}
}

// A program may still use an old client after the home has received a different client.
func TestFilesOfAnotherClientAreNotReplaced(t *testing.T) {
	f := homes(t)
	h := copyOf(t, f.client)
	former, err := h.Client().Load(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	copyFile(t, h, f.keeper, fileClientCert)
	if files, err := LockClientFiles(former); !errors.Is(err, ErrNotReplaceable) {
		t.Errorf("got %v and %v, want %v", files, err, ErrNotReplaceable)
	}
}

// If a crash leaves only one of the two files renewed, the client still works.
func TestClientWorksWithEitherFileRenewed(t *testing.T) {
	f := homes(t)
	now := time.Now().Add(time.Minute)
	for _, lost := range []string{fileClientToken, fileClientCert} {
		h := copyOf(t, f.client)
		c, err := h.Client().Load(now)
		if err != nil {
			t.Fatal(err)
		}
		chain, token := renewClient(t, f.keeper, c, now)
		renewed, err := withRenewedIdentity(c, chain, token, now)
		if err != nil {
			t.Fatal(err)
		}
		files, err := LockClientFiles(c)
		if err != nil {
			t.Fatal(err)
		}
		if err := files.Write(renewed); err != nil {
			t.Fatal(err)
		}
		files.Close()
		copyFile(t, h, f.client, lost)
		if c, err = h.Client().Load(now); err == nil {
			err = c.CheckToken(now)
		}
		if err != nil {
			t.Errorf("with the former %s: %v", lost, err)
		}
	}
}

func TestClientRejectsIdentityOfAnotherClient(t *testing.T) {
	f := homes(t)
	now := time.Now()
	alice, err := f.client.Client().Load(now)
	if err != nil {
		t.Fatal(err)
	}
	operator, err := f.keeper.Client().Load(now)
	if err != nil {
		t.Fatal(err)
	}
	chain, token := renewClient(t, f.keeper, alice, now)
	others, othersToken := renewClient(t, f.keeper, operator, now)
	if c, err := withRenewedIdentity(alice, others, token, now); err == nil {
		t.Errorf("the certificate of %s was taken", c.Name)
	}
	if _, err := withRenewedIdentity(alice, chain, othersToken, now); err == nil || !strings.Contains(err.Error(), "operator") {
		t.Errorf("the token of another client: got %v", err)
	}
}

// After a theft, the running agent may hold the lock while it waits in vain for a keeper.
func TestReplacementOfAClientOutlastsARenewal(t *testing.T) {
	client := copyOf(t, homes(t).client).Client()
	synctest.Test(t, func(t *testing.T) {
		lock, err := lockFolder(client.home.clientFolder())
		mustSucceed(t, err)
		if err := client.retireClient(); err == nil || !strings.Contains(err.Error(), "may be renewing") {
			t.Fatalf("while the lock stays taken: got %v, want a refusal", err)
		}
		time.AfterFunc(ClientRenewalTimeout, func() { lock.Close() })
		mustSucceed(t, client.retireClient())
	})
}
