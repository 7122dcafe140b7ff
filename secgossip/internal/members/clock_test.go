package members

import (
	"errors"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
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

// clockSampler is a Transport whose path checks replace the samples of clocks.
type clockSampler struct {
	Transport
	samples map[pki.Name]time.Duration
	clocks  map[pki.Name]time.Duration // real offsets; other members do not answer
	checks  map[pki.Name]int
}

func (s *clockSampler) ClockOffset(p *guard.Peer) (time.Duration, time.Time) {
	return s.samples[p.Name], time.Now()
}

func (s *clockSampler) ConfirmPath(p *guard.Peer, _ time.Time) bool {
	s.checks[p.Name]++
	ahead, answers := s.clocks[p.Name]
	if !answers || s.checks[p.Name] == 1 {
		return false
	}
	s.samples[p.Name] = ahead
	return true
}

// The sample of d is from before a pause of this machine. Only the sample of b is new.
func TestLagIsMeasuredWithNewSamples(t *testing.T) {
	const h = time.Hour
	for name, test := range map[string]struct {
		clocks     map[pki.Name]time.Duration
		want, took time.Duration
		wantErr    error
	}{
		"this host was paused":      {map[pki.Name]time.Duration{"b": h, "d": h}, h, lagTryInterval, nil},
		"only b is ahead":           {map[pki.Name]time.Duration{"b": h, "d": 0}, 0, lagTryInterval, nil},
		"only b answers":            {map[pki.Name]time.Duration{"b": h}, 0, lagTries * lagTryInterval, errLagUnknown},
		"b is within the tolerance": {map[pki.Name]time.Duration{"b": pki.Tolerance, "d": h}, 0, 0, nil},
	} {
		inLab(t, func(t *testing.T, l lab) {
			l.world.Transport = &clockSampler{
				samples: map[pki.Name]time.Duration{"b": test.clocks["b"]}, clocks: test.clocks, checks: make(map[pki.Name]int),
			}
			start := time.Now()
			got, err := NewClock(l.List).MeasureLag(t.Context(), l.peer("b"))
			if took := time.Since(start); got != test.want || took != test.took || !errors.Is(err, test.wantErr) {
				t.Errorf("%s: got a lag of %v (%v) after %v, want %v (%v) after %v",
					name, got, err, took, test.want, test.wantErr, test.took)
			}
		})
	}
}
