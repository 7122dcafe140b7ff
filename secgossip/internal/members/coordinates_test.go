package members

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

// simulatedNode is a node at a known position in a simulated network. Its coordinates must converge to the
// resulting round-trip times.
type simulatedNode struct {
	x, y float64 // position, in milliseconds
	*coordinates
}

func (p simulatedNode) rtt(other simulatedNode) time.Duration {
	return time.Duration((1 + math.Hypot(p.x-other.x, p.y-other.y)) * float64(time.Millisecond))
}

func simulatedNodes(n int) []simulatedNode {
	random := rand.New(rand.NewPCG(1, 2))
	all := make([]simulatedNode, n)
	for i := range all {
		all[i] = simulatedNode{x: 200 * random.Float64(), y: 200 * random.Float64(), coordinates: newCoordinates()}
	}
	return all
}

func (p simulatedNode) ackPayload() []byte { return appendCoordinate(nil, p.client.GetCoordinate()) }

// probe lets each node probe all others for some rounds. If lie is not nil, it replaces the acks of the first
// node.
func probe(all []simulatedNode, rounds int, lie func(honest []byte) []byte) {
	for range rounds {
		for i, a := range all {
			for j, b := range all {
				if i == j {
					continue
				}
				said := b.ackPayload()
				if j == 0 && lie != nil {
					said = lie(said)
				}
				a.learnCoordinate(string(rune('a'+j)), said, a.rtt(b))
			}
		}
	}
}

// meanRelativeError returns the mean relative error of the round-trip estimates between all nodes except the
// first.
func meanRelativeError(all []simulatedNode) float64 {
	var sum, count float64
	for i, a := range all[1:] {
		for _, b := range all[1+i+1:] {
			real := a.rtt(b).Seconds()
			estimate := a.client.DistanceTo(b.client.GetCoordinate()).Seconds()
			sum += math.Abs(estimate-real) / real
			count++
		}
	}
	return sum / count
}

func TestCoordinatesEstimateRoundTripTimes(t *testing.T) {
	all := simulatedNodes(10)
	before := meanRelativeError(all)
	probe(all, 50, nil)
	if after := meanRelativeError(all); after > 0.2 || before < 0.9 {
		t.Errorf("estimates are off by %.0f %%, at the beginning by %.0f %%; want at most 20", 100*after, 100*before)
	}
}

// Threat C18: one of ten nodes reports false coordinates.
func TestOneFalseCoordinateDistortsEstimatesLittle(t *testing.T) {
	with := func(change func(c *Coordinate)) func([]byte) []byte {
		return func(honest []byte) []byte {
			c, _ := parseCoordinate(honest)
			change(c)
			return appendCoordinate(nil, c)
		}
	}
	for name, lie := range map[string]func([]byte) []byte{
		"far away, and sure of it": with(func(c *Coordinate) { c.Vec[0], c.Error = maxCoordinate, 0 }),
		"high up":                  with(func(c *Coordinate) { c.Height, c.Error = maxCoordinate, 0 }),
		"somewhere else each time": with(func(c *Coordinate) {
			for i := range c.Vec {
				c.Vec[i] = maxCoordinate * (2*rand.Float64() - 1)
			}
			c.Error = 0
		}),
	} {
		t.Run(name, func(t *testing.T) {
			all := simulatedNodes(10)
			probe(all, 50, lie)
			if after := meanRelativeError(all); after > 0.6 {
				t.Errorf("estimates between the honest are off by %.0f %%, want at most 60", 100*after)
			}
		})
	}
}

// Threat C18: without a limit, a nearby coordinate with a large height would move the local coordinate very
// far.
func TestOneAckMovesTheCoordinateByAtMostHalfItsRoundTrip(t *testing.T) {
	const rtt = 100 * time.Millisecond
	for name, claim := range map[string]Coordinate{
		"near and high": {Vec: []float64{2e-6, 0, 0, 0, 0, 0, 0, 0}, Height: rtt.Seconds() / 2},
		"far":           {Vec: []float64{maxCoordinate, 0, 0, 0, 0, 0, 0, 0}},
		"far and high":  {Vec: []float64{maxCoordinate, 0, 0, 0, 0, 0, 0, 0}, Height: maxCoordinate},
		"here":          {Vec: make([]float64, 8)},
	} {
		c := newCoordinates()
		for range 100 {
			before := c.client.GetCoordinate()
			c.learnCoordinate("liar", appendCoordinate(nil, &claim), rtt)
			after := c.client.GetCoordinate()
			if moved := planarDistance(before, after) + math.Abs(after.Height-before.Height); moved > rtt.Seconds()/2+1e-9 {
				t.Errorf("%s: moved the coordinate by %v s in %v", name, moved, rtt)
				break
			}
		}
	}
}

func TestCoordinatesFollowAShorterRoundTrip(t *testing.T) {
	all := simulatedNodes(2)
	all[1].x = all[0].x + 200
	probe(all, 100, nil)
	all[1].x, all[1].y = all[0].x+10, all[0].y
	probe(all, 200, nil)
	real := all[0].rtt(all[1])
	if got := all[0].client.DistanceTo(all[1].client.GetCoordinate()); got > 4*real || got < real/4 {
		t.Errorf("the estimate is %v, the round trip takes %v", got, real)
	}
}

func TestInvalidCoordinatesAreRejected(t *testing.T) {
	good := appendCoordinate(nil, newCoordinates().client.GetCoordinate())
	if _, ok := parseCoordinate(good); !ok {
		t.Fatal("our own is refused")
	}
	set := func(field int, value float64) []byte {
		c := Coordinate{Vec: make([]float64, 8), Error: 1}
		switch field {
		case 8:
			c.Error = value
		case 9:
			c.Height = value
		default:
			c.Vec[field] = value
		}
		return appendCoordinate(nil, &c)
	}
	bad := map[string][]byte{
		"nothing": nil, "short": good[:len(good)-1], "long": append(good[:len(good):len(good)], 0),
		"another version": append([]byte{2}, good[1:]...),
		"error below 0":   set(8, -0.1), "error above its end": set(8, 1.6), "height below 0": set(9, -1e-9),
	}
	for field := range 10 {
		for name, value := range map[string]float64{"NaN": math.NaN(), "infinite": math.Inf(1), "minus infinite": math.Inf(-1), "far": 10.001} {
			bad[name+" in "+string(rune('0'+field))] = set(field, value)
		}
	}
	c := newCoordinates()
	for name, text := range bad {
		if _, ok := parseCoordinate(text); ok {
			t.Errorf("%s: is read", name)
		}
		c.learnCoordinate("x", text, time.Millisecond)
	}
	if got := c.invalidCount.Load(); got != uint64(len(bad)) || c.reportedCoordinate("x") != nil {
		t.Errorf("%d of %d counted, claim %v", got, len(bad), c.reportedCoordinate("x"))
	}
}

func FuzzParseCoordinate(f *testing.F) {
	f.Add(appendCoordinate(nil, newCoordinates().client.GetCoordinate()))
	f.Add(make([]byte, coordinateSize))
	f.Fuzz(func(t *testing.T, b []byte) {
		c, ok := parseCoordinate(b)
		if ok && string(appendCoordinate(nil, c)) != string(b) {
			t.Errorf("%x was read as something else", b)
		}
		n := newCoordinates()
		n.learnCoordinate("x", b, time.Second)
		if !n.client.GetCoordinate().IsValid() {
			t.Error("our own is invalid")
		}
	})
}
