package homedir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// The node can start even if a crash leaves only one of the two renewed files.
func TestRenewedIdentityIsUsedWhereverItIsKept(t *testing.T) {
	f := homes(t)
	for name, elsewhere := range map[string]bool{"in the home": false, "in a state directory": true} {
		for _, lost := range []string{"", fileNodeCert, fileNodeCred} {
			h := copyOf(t, f.node)
			before, err := h.Node().readFiles()
			if err != nil {
				t.Fatal(err)
			}
			dir := h.DefaultStateDir()
			if elsewhere {
				dir = StateDir(filepath.Join(t.TempDir(), "var"))
			}
			former, err := h.Node().Load(Unlock{}, time.Now())
			if err != nil {
				t.Fatal(err)
			}
			issued := renewal(t, f.keeper, pki.NodeRequest{
				Name: "web-2", SigningKey: former.Credential.SigningKey, AgreementKey: former.Credential.AgreementKey, Life: 2 * NodeLife,
			})
			former.Destroy()
			renewed := Files{Certificate: pki.EncodeCertificates(issued.Chain), Credential: issued.Credential}
			if err := h.Node().StoreRenewal(dir, renewed, time.Now()); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			switch {
			case lost != "" && elsewhere:
				err = os.Remove(dir.statePath(lost))
			case lost == fileNodeCert:
				err = os.WriteFile(h.filePath(lost), before.Certificate, 0o600)
			case lost == fileNodeCred:
				err = os.WriteFile(h.filePath(lost), before.Credential, 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
			n, err := h.Node().LoadAndConfine(dir, Unlock{}, false, nil, time.Now())
			if err != nil {
				t.Errorf("%s, without the new %q: %v", name, lost, err)
				continue
			}
			if string(n.Identity.Credential) != string(issued.Credential) && lost == "" {
				t.Errorf("%s: the former credential is in use", name)
			}
			n.Destroy()
			if after, err := h.Node().readFiles(); err != nil || elsewhere && string(after.Credential) != string(before.Credential) {
				t.Errorf("%s: the home was changed (%v)", name, err)
			}
		}
	}
}

// Threat L12: a compromised network process cannot give this host the identity of another node.
func TestOnlyARenewalOfThisNodeIsKept(t *testing.T) {
	f := homes(t)
	h := copyOf(t, f.node)
	n, err := h.Node().Load(Unlock{}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer n.Destroy()
	before := snapshotTree(t, string(h))
	keeper, err := f.keeper.Node().readFiles()
	if err != nil {
		t.Fatal(err)
	}
	foreign, err := f.foreignHome.Node().readFiles()
	if err != nil {
		t.Fatal(err)
	}
	named := renewal(t, f.keeper, pki.NodeRequest{Name: "web-3", SigningKey: n.Credential.SigningKey, AgreementKey: n.Credential.AgreementKey})
	for name, files := range map[string]Files{
		"another node": keeper, "another cluster": foreign,
		"another name for the key": {Certificate: pki.EncodeCertificates(named.Chain), Credential: named.Credential},
	} {
		if err := h.Node().StoreRenewal(h.DefaultStateDir(), files, time.Now()); err == nil || errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if after := snapshotTree(t, string(h)); len(after) != len(before) || after[fileNodeCred] != before[fileNodeCred] {
		t.Error("the home was changed")
	}
}
