package ui

import (
	"math"
	"slices"
	"testing"
)

func TestMapPreservesDistances(t *testing.T) {
	// Create two pairs of members, 100 ms apart along a diagonal.
	var all []Host
	for _, x := range []float64{0, 0.1, 0.001, 0.101} {
		all = append(all, Host{Place: &Place{Vector: slices.Repeat([]float64{x / math.Sqrt(8)}, 8)}})
	}
	all = slices.Insert(all, 1, Host{}) // a member without a coordinate
	PlaceHosts(all)
	if all[1].Place != nil {
		t.Error("a member without a coordinate is on the map")
	}
	apart := func(a, b int) float64 {
		return math.Hypot(all[a].Place.X-all[b].Place.X, all[a].Place.Y-all[b].Place.Y)
	}
	if near, far := apart(0, 3), apart(0, 2); math.Abs(near-0.001) > 1e-6 || math.Abs(far-0.1) > 1e-6 {
		t.Errorf("neighbours are %v apart, and the others %v", near, far)
	}
	PlaceHosts(all[:1])
	if all[0].Place.X != 0 {
		t.Errorf("alone: got %+v, want the middle", all[0].Place)
	}
}
