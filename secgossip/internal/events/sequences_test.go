package events

import (
	"math"
	"math/rand/v2"
	"testing"
)

// sequences must behave like a map for any order of insertions.
func TestSequencesAreASet(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var s sequences
		in := make(map[uint32]bool)
		base := uint32(random.IntN(3)) * (math.MaxUint32 / 2) // low end, middle or high end of the range
		base -= min(base, 15)
		for range random.IntN(30) {
			sequence := base + uint32(random.IntN(16))
			s.add(sequence)
			in[sequence] = true
		}
		for i := range uint32(16) {
			sequence := base + i
			if s.has(sequence) != in[sequence] {
				t.Fatalf("%v: has %d: %t, want %t", s, sequence, s.has(sequence), in[sequence])
			}
			want := sequence
			for in[want] && want < math.MaxUint32 {
				want++
			}
			if got := s.firstMissing(sequence); got != want {
				t.Fatalf("%v: the first lacking from %d on is %d, want %d", s, sequence, got, want)
			}
		}
		for i := 1; i < len(s); i++ {
			if s[i].firstSequence <= s[i-1].lastSequence+1 {
				t.Fatalf("%v: spans touch", s)
			}
		}
	}
}
