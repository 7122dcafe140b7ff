package link

import "slices"

const (
	// maxValues is the maximum number of values that a host stores, as in package wire.
	maxValues = 256
	// maxValueItem is the maximum length of a signed value and of a credential, in bytes.
	maxValueItem = 1024
)

// Values holds all values of the cluster. The runner verifies them.
type Values struct {
	Items     [][]byte `cbor:"1,keyasint,omitempty"` // each signed value, followed by the credential of its keeper
	IsCurrent bool     `cbor:"2,keyasint,omitempty"` // the node has compared its values since its start
}

func (*Values) kind() byte { return kindValues }

func (m *Values) checkLimits() error {
	return errorUnless(len(m.Items)%2 == 0 && len(m.Items) <= 2*maxValues &&
		!slices.ContainsFunc(m.Items, func(item []byte) bool { return len(item) > maxValueItem }))
}

func areValueRecordsValid(records []ValueRecord) bool {
	return len(records) <= maxValues && !slices.ContainsFunc(records, func(r ValueRecord) bool {
		p := r.Shown
		return len(p.GetCompletedText()) > maxValueItem || !isWithin(MaxName, p.GetName(), p.GetId(), p.GetState(), p.GetReason())
	})
}
