package main

import "math"

// mapPosition is the position of a member on the map of round-trip times.
type mapPosition struct {
	X      float64   `json:"x"` // horizontal position, which the page scales
	Y      float64   `json:"y"`
	Vector []float64 `json:"vector"` // network coordinate in seconds
	Height float64   `json:"height"`
}

// projectMembers projects the eight-dimensional network coordinates of members onto the two axes with the largest
// spread.
func projectMembers(members []watchedMember) []mappedMember {
	out := make([]mappedMember, len(members))
	var known [][]float64
	for _, m := range members {
		if m.coordinate != nil {
			known = append(known, m.coordinate.Vec)
		}
	}
	centred := centerPoints(known)
	first := principalAxis(centred, nil)
	second := principalAxis(centred, first)
	for i, next := 0, 0; i < len(members); i++ {
		out[i].watchedMember = members[i]
		if at := members[i].coordinate; at != nil {
			out[i].Place = &mapPosition{dot(centred[next], first), dot(centred[next], second), at.Vec, at.Height}
			next++
		}
	}
	return out
}

func centerPoints(points [][]float64) [][]float64 {
	if len(points) == 0 {
		return nil
	}
	middle := make([]float64, len(points[0]))
	for _, p := range points {
		for d := range middle {
			middle[d] += p[d] / float64(len(points))
		}
	}
	out := make([][]float64, len(points))
	for i, p := range points {
		for d := range middle {
			out[i] = append(out[i], p[d]-middle[d])
		}
	}
	return out
}

// principalAxis returns the direction in which the points spread most. If the last argument is not nil, the result
// is orthogonal to that axis. The method is power iteration on the covariance matrix.
func principalAxis(points [][]float64, not []float64) []float64 {
	if len(points) == 0 {
		return nil
	}
	direction := make([]float64, len(points[0]))
	for d := range direction {
		direction[d] = 1 / float64(d+1) // an arbitrary start that is unlikely to be orthogonal to the result
	}
	const rounds = 50
	for range rounds {
		next := make([]float64, len(direction))
		for _, p := range points {
			along := dot(p, direction)
			for d := range next {
				next[d] += along * p[d]
			}
		}
		whole := math.Sqrt(dot(next, next))
		if not != nil {
			along := dot(next, not)
			for d := range next {
				next[d] -= along * not[d]
			}
		}
		length := math.Sqrt(dot(next, next))
		if length <= whole*1e-9 {
			return make([]float64, len(next)) // no spread remains, except for rounding errors
		}
		for d := range next {
			next[d] /= length
		}
		direction = next
	}
	return direction
}

func dot(a, b []float64) (sum float64) {
	for i := range a {
		sum += a[i] * b[i]
	}
	return sum
}
