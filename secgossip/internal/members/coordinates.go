package members

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/serf/coordinate"

	"github.com/secgossip/secgossip/pki"
)

// Coordinate is a Vivaldi network coordinate, as in Serf. The distance between two coordinates estimates the
// round-trip time between their nodes. All values are in seconds, except Error, which has no unit.
type Coordinate = coordinate.Coordinate

// coordinates holds the coordinate of this node and the coordinates that members report in their probe acks.
//
// Threat C18: a member can report a false coordinate and delay its acks. The report describes only that
// member. One ack moves the local coordinate by at most half of the measured round-trip time.
type coordinates struct {
	client       *coordinate.Client
	invalidCount atomic.Uint64 // reported coordinates that were invalid
	clampedCount atomic.Uint64 // acks whose effect on the local coordinate was limited

	mu     sync.Mutex
	claims map[string]*Coordinate // last reported coordinate of each live member
}

func newCoordinates() *coordinates {
	config := coordinate.DefaultConfig()
	// Disable Serf's correction by recent estimation errors, because one lying member can inflate it to seconds.
	config.AdjustmentWindowSize = 0
	client, err := coordinate.NewClient(config)
	if err != nil {
		panic("internal error: " + err.Error()) // the default configuration is valid
	}
	return &coordinates{client: client, claims: make(map[string]*Coordinate)}
}

// An encoded coordinate is a version byte and ten big-endian 64-bit floats: eight dimensions, error and height.
const (
	coordinateVersion    = 1
	coordinateDimensions = 8
	coordinateSize       = 1 + 8*(coordinateDimensions+2)
)

// These are the largest accepted values in a coordinate. A probe times out long before maxCoordinate seconds.
const (
	maxCoordinate      = 10
	maxCoordinateError = 1.5 // the initial error of a node
)

func appendCoordinate(b []byte, c *Coordinate) []byte {
	b = append(b, coordinateVersion)
	for _, value := range append(append([]float64(nil), c.Vec...), c.Error, c.Height) {
		b = binary.BigEndian.AppendUint64(b, math.Float64bits(value))
	}
	return b
}

// parseCoordinate decodes a coordinate. It returns false for values that a correct node never sends.
func parseCoordinate(b []byte) (*Coordinate, bool) {
	if len(b) != coordinateSize || b[0] != coordinateVersion {
		return nil, false
	}
	var values [coordinateDimensions + 2]float64
	for i := range values {
		values[i] = math.Float64frombits(binary.BigEndian.Uint64(b[1+8*i:]))
		if !(math.Abs(values[i]) <= maxCoordinate) { // also rejects NaN
			return nil, false
		}
	}
	c := &Coordinate{
		Vec:    values[:coordinateDimensions],
		Error:  values[coordinateDimensions],
		Height: values[coordinateDimensions+1],
	}
	return c, c.Error >= 0 && c.Error <= maxCoordinateError && c.Height >= 0
}

// learnCoordinate stores the coordinate from a member's ack, and updates the local coordinate with the
// round-trip time rtt.
func (c *coordinates) learnCoordinate(name string, payload []byte, rtt time.Duration) {
	claim, ok := parseCoordinate(payload)
	if !ok {
		c.invalidCount.Add(1)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.claims[name] = claim
	before := c.client.GetCoordinate()
	after, err := c.client.Update(name, claim, rtt)
	if err != nil {
		c.invalidCount.Add(1)
		return
	}
	moved, limit := planarDistance(before, after)+math.Abs(after.Height-before.Height), rtt.Seconds()/2
	if moved <= limit {
		return
	}
	c.clampedCount.Add(1)
	for i := range after.Vec {
		after.Vec[i] = before.Vec[i] + (after.Vec[i]-before.Vec[i])*limit/moved
	}
	after.Height = before.Height + (after.Height-before.Height)*limit/moved
	_ = c.client.SetCoordinate(after) // valid, because it lies between two valid coordinates
}

// planarDistance returns the distance between two coordinates in seconds, ignoring their heights.
func planarDistance(a, b *Coordinate) float64 {
	var sum float64
	for i := range a.Vec {
		sum += (a.Vec[i] - b.Vec[i]) * (a.Vec[i] - b.Vec[i])
	}
	return math.Sqrt(sum)
}

func (c *coordinates) reportedCoordinate(name string) *Coordinate {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.claims[name]
}

func (c *coordinates) forgetCoordinate(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.claims, name)
	c.client.ForgetNode(name)
}

// ownCoordinate returns the coordinate of this node.
func (c *coordinates) ownCoordinate() *Coordinate { return c.client.GetCoordinate() }

// ErrNoCoordinate is returned if a member has not answered a probe of this node yet.
var ErrNoCoordinate = errors.New("no coordinate is known")

// Coordinate returns the coordinate that a member last reported. The error is ErrNoCoordinate or ErrUnknown.
func (l *List) Coordinate(name string) (*Coordinate, error) {
	if name == string(l.config.Name) {
		return l.coordinates.ownCoordinate(), nil
	}
	if c := l.coordinates.reportedCoordinate(name); c != nil {
		return c, nil
	}
	if l.Status(pki.Name(name)) == "" {
		return nil, fmt.Errorf("%w: %.64q", ErrUnknown, name)
	}
	return nil, fmt.Errorf("host %q: %w: it has not answered a probe of this agent yet", name, ErrNoCoordinate)
}
