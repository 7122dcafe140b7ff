package wire

import (
	"encoding/binary"
	"errors"
)

const (
	// TrustDigestSize is the length of a digest of trust lists in bytes.
	TrustDigestSize = 32

	// maxTrustLists and maxTrustList must equal pki.MaxTrustLists and pki.MaxTrustList.
	maxTrustLists = 4
	maxTrustList  = 128 << 10

	// MaxTrustLists is the maximum length of the body of a FrameTrustLists in bytes.
	MaxTrustLists = maxTrustLists * (4 + maxTrustList)
)

// AppendTrustLists appends the body of a FrameTrustLists to dst. Each list follows its length in 4 bytes.
func AppendTrustLists(dst []byte, lists [][]byte) []byte {
	for _, list := range lists {
		dst = append(binary.BigEndian.AppendUint32(dst, uint32(len(list))), list...)
	}
	return dst
}

// ParseTrustLists reads the body of a FrameTrustLists. The lists share the memory of body.
func ParseTrustLists(body []byte) (lists [][]byte, err error) {
	for len(body) > 0 {
		if len(body) < 4 || uint64(len(body)-4) < uint64(binary.BigEndian.Uint32(body)) || len(lists) == maxTrustLists {
			return nil, errors.New("trust lists: too many, or truncated")
		}
		end := 4 + int(binary.BigEndian.Uint32(body))
		lists, body = append(lists, body[4:end]), body[end:]
	}
	return lists, nil
}
