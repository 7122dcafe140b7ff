package homedir

import (
	"bytes"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/pki"
)

// When the root key is replaced, the agent adds the certificates that lead to the new root CA to bundle.pem.
// It writes that file in its state directory, because the home may be read-only. Certificates in a separate
// state directory count only if a root CA from the home's bundle has signed them.

// CurrentBundle returns the home's trust bundle, merged with the bundle in the default state directory.
func (h Home) CurrentBundle() ([]byte, error) {
	bundle, err := h.readBundle()
	if dir := h.StateDir(""); err == nil && dir != h.DefaultStateDir() {
		bundle = mergeStateBundle(bundle, dir)
	}
	return bundle, err
}

// mergeStateBundle returns bundle with the valid additions from the bundle in dir. After any error it returns
// bundle unchanged.
func mergeStateBundle(bundle []byte, dir StateDir) []byte {
	added, err := Home(dir).readBundle()
	if err != nil {
		return bundle // usually the file does not exist
	}
	trust, err := pki.ParseBundle(bundle)
	if err != nil {
		return bundle // the caller reports this error when it parses the bundle
	}
	before := trust.Bundle()
	if trust.Extend(added) != nil || bytes.Equal(trust.Bundle(), before) {
		return bundle
	}
	return trust.Bundle()
}

// extendBundle adds the certificates of bundle to trust. If that changes trust, it returns the new bundle.pem
// to write.
func (h Home) extendBundle(trust *pki.Trust, bundle []byte) ([]disk.File, error) {
	if len(bundle) == 0 {
		return nil, nil
	}
	before := trust.Bundle()
	if err := trust.Extend(bundle); err != nil {
		return nil, h.explainIdentityError(fileBundle, err)
	}
	if bytes.Equal(trust.Bundle(), before) {
		return nil, nil
	}
	return []disk.File{{Name: fileBundle, Content: trust.Bundle()}}, nil
}

// StoreBundle writes the root certificates that a client has learned to its home. It does nothing if the home
// also has a node, because the agent then updates the bundle. It is not a method, because the public package
// home exports Client.
func StoreBundle(c *Client) error {
	if !c.home.HasClientAlone() {
		return nil
	}
	trust, err := c.home.loadTrust()
	if err != nil || bytes.Equal(trust.Bundle(), c.Trust.Bundle()) {
		return err
	}
	return c.home.replaceFiles(func() ([]disk.File, error) {
		trust, err := c.home.loadTrust() // reload under the lock, in case another process has changed it
		if err != nil {
			return nil, err
		}
		return c.home.extendBundle(trust, c.Trust.Bundle())
	})
}
