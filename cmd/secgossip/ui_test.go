package main

import (
	"math"
	"slices"
	"testing"

	"github.com/hashicorp/serf/coordinate"
)

func TestMapPreservesDistances(t *testing.T) {
	// Create two pairs of members, 100 ms apart along a diagonal.
	var members []watchedMember
	for _, x := range []float64{0, 0.1, 0.001, 0.101} {
		at := coordinate.NewCoordinate(coordinate.DefaultConfig())
		for d := range at.Vec {
			at.Vec[d] = x / math.Sqrt(float64(len(at.Vec)))
		}
		members = append(members, watchedMember{coordinate: at})
	}
	members = slices.Insert(members, 1, watchedMember{}) // a member without a coordinate
	all := projectMembers(members)
	if all[1].Place != nil {
		t.Error("a member without a coordinate is on the map")
	}
	apart := func(a, b int) float64 {
		return math.Hypot(all[a].Place.X-all[b].Place.X, all[a].Place.Y-all[b].Place.Y)
	}
	if near, far := apart(0, 3), apart(0, 2); math.Abs(near-0.001) > 1e-6 || math.Abs(far-0.1) > 1e-6 {
		t.Errorf("neighbours are %v apart, and the others %v", near, far)
	}
	if one := projectMembers(members[:1]); one[0].Place == nil || one[0].Place.X != 0 {
		t.Errorf("alone: %+v", one[0].Place)
	}
}
