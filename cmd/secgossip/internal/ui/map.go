package ui

import "math"

// Place is the position of a host on the map of round-trip times.
type Place struct {
	Vector []float64 `json:"vector"` // network coordinate in seconds
	Height float64   `json:"height"`
	X      float64   `json:"x"` // set by PlaceHosts; the page scales it
	Y      float64   `json:"y"`
}

// PlaceHosts projects the network coordinates of hosts onto the two axes with the largest spread. All vectors must
// have the same length.
func PlaceHosts(hosts []Host) {
	var places []*Place
	var vectors [][]float64
	for _, h := range hosts {
		if h.Place != nil {
			places, vectors = append(places, h.Place), append(vectors, h.Place.Vector)
		}
	}
	if len(places) == 0 {
		return
	}
	centred := centerPoints(vectors)
	first := principalAxis(centred, nil)
	second := principalAxis(centred, first)
	for i, place := range places {
		place.X, place.Y = dotProduct(centred[i], first), dotProduct(centred[i], second)
	}
}

func centerPoints(points [][]float64) [][]float64 {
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
	direction := make([]float64, len(points[0]))
	for d := range direction {
		direction[d] = 1 / float64(d+1) // an arbitrary start that is unlikely to be orthogonal to the result
	}
	const rounds = 50
	for range rounds {
		next := make([]float64, len(direction))
		for _, p := range points {
			along := dotProduct(p, direction)
			for d := range next {
				next[d] += along * p[d]
			}
		}
		whole := math.Sqrt(dotProduct(next, next))
		if not != nil {
			along := dotProduct(next, not)
			for d := range next {
				next[d] -= along * not[d]
			}
		}
		length := math.Sqrt(dotProduct(next, next))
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

func dotProduct(a, b []float64) (sum float64) {
	for i := range a {
		sum += a[i] * b[i]
	}
	return sum
}
