package homedir

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/identity/rootplan"
	"github.com/secgossip/secgossip/pki"
)

// A trust list does not stop an attacker who has the root key, because that key can sign further identities and lists.
// So the next root key certifies only the issuing keys of the plan. After the replacement, it signs the list again
// with a new mark, which ends everything that the attacker has signed meanwhile.

// StolenRoot is the progress between the trust list for a stolen root key and the list of the next root key. Backups
// omit it, so that a restored home never takes a new theft for an old one.
type StolenRoot struct {
	ID    cose.KeyID   // of the stolen root key
	List  []byte       // the trust list under which this home's client got its new key
	Nodes []ListedNode // the nodes on that list
}

// ListedNode is a node on a trust list.
type ListedNode struct {
	Name    pki.Name
	Key     [32]byte
	Issuers []cose.KeyID // the issuing keys that stay; empty unless the node is a keeper
}

// HasKey reports whether principalKey is the SHA-256 of the node's key, in hex.
func (n ListedNode) HasKey(principalKey string) bool {
	return principalKey == fmt.Sprintf("%x", sha256.Sum256(n.Key[:]))
}

// FindNode returns the listed node with a name and a key, or nil. An empty principalKey matches any key.
func (s *StolenRoot) FindNode(name, principalKey string) *ListedNode {
	for i, node := range s.Nodes {
		if string(node.Name) == name && (principalKey == "" || node.HasKey(principalKey)) {
			return &s.Nodes[i]
		}
	}
	return nil
}

// KeepsIssuer reports whether an issuing key stays.
func (s *StolenRoot) KeepsIssuer(id cose.KeyID) bool {
	return slices.ContainsFunc(s.Nodes, func(n ListedNode) bool { return slices.Contains(n.Issuers, id) })
}

// StoreStolenRoot stores the progress after the theft of the root key.
func (r RootDir) StoreStolenRoot(stolen *StolenRoot) error {
	return disk.WriteJSON(r.home.filePath(fileStolenRoot), stolen)
}

// IsNewestIn reports whether the stolen root key has no successor in trust.
func (s *StolenRoot) IsNewestIn(trust *pki.Trust) bool {
	newest, _ := trust.NewestRoot()
	return newest == s.ID
}

// HasOtherList reports whether trust has a list that this home has not signed for this theft.
func (s *StolenRoot) HasOtherList(trust *pki.Trust) bool {
	return slices.ContainsFunc(trust.TrustLists(), func(list []byte) bool { return !s.isOwnList(trust, list) })
}

func (s *StolenRoot) isOwnList(trust *pki.Trust, list []byte) bool {
	newest, _ := trust.NewestRoot()
	message, err := cose.Parse(list)
	return bytes.Equal(list, s.List) || err == nil && message.KeyID == newest && newest != s.ID
}

// withOwnLists returns the new root key with a Trust that lacks the attacker's lists. A list inherits the ended keys
// of all lists in the Trust of its signer.
func (s *Succession) withOwnLists(stolen *StolenRoot) (*pki.Authority, error) {
	trust, err := pki.ParseBundle(s.Trust.Bundle())
	if err != nil {
		return nil, err
	}
	for _, list := range append([][]byte{stolen.List}, s.Trust.TrustLists()...) {
		if !stolen.isOwnList(trust, list) {
			continue
		}
		if err := trust.RestoreTrustList(list); err != nil {
			return nil, err
		}
	}
	return pki.NewRootAuthority(s.root.Signer(), trust)
}

// SignLastList signs the nodes of stolen again with the new root key, and ends all other identities. It passes the list
// to deliver, and then certifies this home's client under that list.
func (s *Succession) SignLastList(stolen *StolenRoot, deliver func(list []byte) error) ([]byte, error) {
	root, err := s.withOwnLists(stolen)
	if err != nil {
		return nil, err
	}
	content := pki.TrustList{Ended: []pki.ListEntry{rootplan.NewMarkEntry(root.Trust().ListMark(), time.Now())}}
	for _, node := range stolen.Nodes {
		content.Nodes = append(content.Nodes, pki.NodeEntry(node.Name, node.Key[:]))
	}
	for _, key := range s.Trust.Authorities() {
		if key.Class == "issuer" && !stolen.KeepsIssuer(cose.KeyIDOf(key.Key)) {
			content.Ended = append(content.Ended, pki.KeyEntry(key.Key))
		}
	}
	list, err := root.SignTrustList(content, time.Now())
	if err != nil {
		return nil, err
	}
	if _, err := root.Trust().AddTrustList(list); err != nil {
		return nil, err
	}
	if err := deliver(list); err != nil {
		return nil, err
	}
	awaitMarkedSince(root.Trust())
	return list, s.home.Client().certifyClient(root, false, time.Now())
}
