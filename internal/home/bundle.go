package home

import (
	"bytes"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/pki"
)

// When the root of the cluster is replaced, an agent adds to bundle.pem what leads to the new one: in the home,
// or beside one that may be read-only. There it counts only with the signature of a root that the home trusts.

// currentBundle is the bundle with what an agent of this home has added to it.
func (h Home) currentBundle() ([]byte, error) {
	bundle, err := h.readBundle()
	if dir := h.StateDir(""); err == nil && dir != h.Inside() {
		bundle = mergeStateBundle(bundle, dir)
	}
	return bundle, err
}

// mergeStateBundle returns a bundle with what that of a state directory adds to it.
func mergeStateBundle(bundle []byte, dir StateDir) []byte {
	added, err := Home(dir).readBundle()
	if err != nil {
		return bundle // there is none
	}
	trust, err := pki.ParseBundle(bundle)
	if err != nil {
		return bundle // which is reported where it is used
	}
	before := trust.Bundle()
	if trust.Extend(added) != nil || bytes.Equal(trust.Bundle(), before) {
		return bundle
	}
	return trust.Bundle()
}

// extendBundle has trust learn what a bundle says. It returns the file to write if that is news.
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

// StoreBundle writes what a client has learned of the roots to a home that is the client's alone: in others the
// agent does. It is no method because package home exports the type.
func StoreBundle(c *Client) error {
	if !c.home.HasClientAlone() {
		return nil
	}
	trust, err := c.home.loadTrust()
	if err != nil || bytes.Equal(trust.Bundle(), c.Trust.Bundle()) {
		return err
	}
	return c.home.replaceFiles(func() ([]disk.File, error) {
		trust, err := c.home.loadTrust() // another process may have written it meanwhile
		if err != nil {
			return nil, err
		}
		return c.home.extendBundle(trust, c.Trust.Bundle())
	})
}
