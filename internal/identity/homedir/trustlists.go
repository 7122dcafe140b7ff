package homedir

import (
	"encoding/pem"
	"io"
	"os"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// A new node or client starts with the trust lists of its issuer. Otherwise it would obey the identities that a list
// has ended, until it meets an honest member.

const (
	trustListBlock = "SECGOSSIP TRUST LIST"

	// maxTrustListsFile limits the size of fileTrustLists in bytes. It leaves room for the PEM encoding.
	maxTrustListsFile = 2 * pki.MaxTrustLists * pki.MaxTrustList
)

// writeNodeTrustLists stores the first trust lists of a new node. The file never changes. It is outside state/,
// because a home with state is its own state directory and must be writable.
func (h Home) writeNodeTrustLists(lists [][]byte) error {
	if len(lists) == 0 {
		return nil
	}
	var text []byte
	for _, list := range lists {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: trustListBlock, Bytes: list})...)
	}
	return h.writeFile(fileTrustLists, text, 0o644)
}

// addNodeTrustLists verifies the first trust lists of this home's node, and adds them to trust. The caller must verify
// the node's own certificate first, because that certificate may depend on a later list. A missing or damaged file
// is not an error, because members also send their lists.
func (h Home) addNodeTrustLists(trust *pki.Trust) {
	file, err := OpenTrusted(h.filePath(fileTrustLists))
	if err != nil {
		return
	}
	defer file.Close()
	text, _ := io.ReadAll(io.LimitReader(file, maxTrustListsFile))
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		_ = trust.RestoreTrustList(block.Bytes)
	}
}

// writeClientTrustLists stores the first trust lists of a new client with the client's revocations. A client must not
// use fileTrustLists: after a later theft, it would refuse the agents from which it gets the later list.
func (h Home) writeClientTrustLists(bundle []byte, lists [][]byte) error {
	if len(lists) == 0 {
		return nil
	}
	trust, err := h.parseBundle(bundle)
	if err != nil {
		return err
	}
	folder := h.filePath(dirClientState)
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	return secgossip.OpenRevocationList(folder, trust).Update(lists, nil)
}
