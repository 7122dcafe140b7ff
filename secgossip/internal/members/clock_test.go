package members

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

func TestOnlyAMajorityMarksTheLocalClockWrong(t *testing.T) {
	const h = time.Hour
	for _, test := range []struct {
		ahead     []time.Duration
		offset    time.Duration
		off, sure bool
	}{
		{nil, 0, false, true}, // no other members
		{[]time.Duration{h}, 0, false, false},
		{[]time.Duration{-h}, 0, false, false},
		{[]time.Duration{0, h}, 0, false, true},
		{[]time.Duration{h, h}, h, true, false},
		{[]time.Duration{-h, -h}, -h, true, false},
		{[]time.Duration{h, -h}, 0, false, false},
		{[]time.Duration{0, h, h}, 0, false, false},
		{[]time.Duration{0, -h, -h}, 0, false, false},
		{[]time.Duration{h, h, h + time.Minute, 0}, h, true, false},
		{[]time.Duration{1 << 62, -1 << 62, 0, 0}, 0, false, true},
		{[]time.Duration{pki.Tolerance, pki.Tolerance}, pki.Tolerance, false, true},
	} {
		got := newClockView(test.ahead)
		if got.Offset != test.offset || got.IsOff() != test.off || got.HasMajority() != test.sure {
			t.Errorf("clocks %v ahead: offset %v, off %t, sure %t; want %v, %t, %t", test.ahead, got.Offset, got.IsOff(), got.HasMajority(),
				test.offset, test.off, test.sure)
		}
	}
}
