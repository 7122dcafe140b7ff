package wire

import "errors"

// A View holds digests of the state on which all members agree. It is the payload of a PacketView. Protocol 5.16.
type View struct {
	Members  [MembersDigestSize]byte // covers the live members, the revocations and the primary epoch
	Values   [ValuesDigestSize]byte
	IsAnswer bool
}

const (
	// MembersDigestSize is the length of View.Members in bytes. A collision only delays a push/pull.
	MembersDigestSize = 12

	viewSize = MembersDigestSize + ValuesDigestSize + 1
)

// Append appends the payload to dst.
func (v View) Append(dst []byte) []byte {
	dst = append(append(dst, v.Members[:]...), v.Values[:]...)
	if v.IsAnswer {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// ParseView reads the payload of a PacketView.
func ParseView(payload []byte) (View, error) {
	if len(payload) != viewSize || payload[viewSize-1] > 1 {
		return View{}, errors.New("view: wrong length or flag")
	}
	return View{
		Members:  [MembersDigestSize]byte(payload),
		Values:   [ValuesDigestSize]byte(payload[MembersDigestSize:]),
		IsAnswer: payload[viewSize-1] == 1,
	}, nil
}
