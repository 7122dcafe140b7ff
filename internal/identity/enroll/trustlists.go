package enroll

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/secgossip/secgossip/pki"
)

// If the cluster has trust lists, the keeper sends them after its answer. A new host then never accepts an identity
// that a list has invalidated. The lists are not part of the answer, because its size is limited. Protocol 12.2.

// appendTrustLists splits each list into messages of at most maxMessage bytes, and appends them. An empty
// message ends each list, and a second empty message ends the sequence. Without lists it appends nothing.
func appendTrustLists(to []byte, lists [][]byte) []byte {
	if len(lists) == 0 {
		return to
	}
	for _, list := range lists {
		for part := range slices.Chunk(list, maxMessage) {
			to = appendMessage(to, part)
		}
		to = appendMessage(to, nil)
	}
	return appendMessage(to, nil)
}

func appendMessage(to, message []byte) []byte {
	return append(binary.BigEndian.AppendUint16(to, uint16(len(message))), message...)
}

// readTrustLists reads the output of appendTrustLists, and verifies nothing.
func readTrustLists(from io.Reader) (lists [][]byte, err error) {
	var list []byte
	for {
		part, err := readMessage(from)
		switch {
		case err == io.EOF && lists == nil && list == nil: // the keeper sent no lists; EOF inside a message is wrapped
			return nil, nil
		case err != nil:
			return nil, fmt.Errorf("trust lists: %w", err)
		case len(list)+len(part) > pki.MaxTrustList, len(part) > 0 && len(lists) == pki.MaxTrustLists:
			return nil, errors.New("trust lists: too long or too many")
		case len(part) > 0:
			list = append(list, part...)
		case list == nil:
			return lists, nil
		default:
			lists, list = append(lists, list), nil
		}
	}
}

// addTrustLists verifies lists and adds them to trust. It ignores a list of a replaced root key, as members do.
func addTrustLists(trust *pki.Trust, lists [][]byte) error {
	for _, list := range lists {
		if _, err := trust.AddTrustList(list); err != nil && !errors.Is(err, pki.ErrRootReplaced) {
			return err
		}
	}
	return nil
}
