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

// Coordinate is where a node is in a space in which the distance between two is about the time
// of a round trip between them (Vivaldi, as in Serf). All values are in seconds, except Error,
// which has no unit.
type Coordinate = coordinate.Coordinate

// coordinates holds this node's coordinate and those that others claim to have. Each answer to a
// probe carries one.
//
// Threat C18: a member may claim to be anywhere, and may answer late. Its claim tells others only
// about itself, and one answer moves this node by at most half of the time that it took, whatever
// it says.
type coordinates struct {
	client       *coordinate.Client
	invalidCount atomic.Uint64 // claims that no node of ours makes
	clampedCount atomic.Uint64 // answers that would have moved us further than they may

	mu     sync.Mutex
	claims map[string]*Coordinate // of members that are alive
}

func newCoordinates() *coordinates {
	config := coordinate.DefaultConfig()
	// Serf corrects each distance by how wrong the latest ones were. A single liar can make
	// that seconds.
	config.AdjustmentWindowSize = 0
	client, err := coordinate.NewClient(config)
	if err != nil {
		panic("internal error: " + err.Error()) // its own defaults
	}
	return &coordinates{client: client, claims: make(map[string]*Coordinate)}
}

// A coordinate in an answer is its version and ten 64-bit floats, big-endian: the eight
// dimensions, error, height.
const (
	coordinateVersion    = 1
	coordinateDimensions = 8
	coordinateSize       = 1 + 8*(coordinateDimensions+2)
)

// The largest values that are accepted. A probe has failed long before its round trip takes
// maxCoordinate seconds.
const (
	maxCoordinate      = 10
	maxCoordinateError = 1.5 // what a node begins with
)

func appendCoordinate(b []byte, c *Coordinate) []byte {
	b = append(b, coordinateVersion)
	for _, value := range append(append([]float64(nil), c.Vec...), c.Error, c.Height) {
		b = binary.BigEndian.AppendUint64(b, math.Float64bits(value))
	}
	return b
}

// parseCoordinate accepts what a node of ours can say, and nothing else.
func parseCoordinate(b []byte) (*Coordinate, bool) {
	if len(b) != coordinateSize || b[0] != coordinateVersion {
		return nil, false
	}
	var values [coordinateDimensions + 2]float64
	for i := range values {
		values[i] = math.Float64frombits(binary.BigEndian.Uint64(b[1+8*i:]))
		if !(math.Abs(values[i]) <= maxCoordinate) { // NaN is not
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

// learnCoordinate takes in what a member said in an answer that took rtt.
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
	moved, most := planarDistance(before, after)+math.Abs(after.Height-before.Height), rtt.Seconds()/2
	if moved <= most {
		return
	}
	c.clampedCount.Add(1)
	for i := range after.Vec {
		after.Vec[i] = before.Vec[i] + (after.Vec[i]-before.Vec[i])*most/moved
	}
	after.Height = before.Height + (after.Height-before.Height)*most/moved
	_ = c.client.SetCoordinate(after) // It lies between two that are valid.
}

// planarDistance is the distance without heights, in seconds.
func planarDistance(a, b *Coordinate) float64 {
	var sum float64
	for i := range a.Vec {
		sum += (a.Vec[i] - b.Vec[i]) * (a.Vec[i] - b.Vec[i])
	}
	return math.Sqrt(sum)
}

func (c *coordinates) claimOf(name string) *Coordinate {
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

// ownCoordinate returns where this node is.
func (c *coordinates) ownCoordinate() *Coordinate { return c.client.GetCoordinate() }

// ErrNoCoordinate says that a member has not answered a probe of ours yet.
var ErrNoCoordinate = errors.New("no coordinate is known")

// Coordinate returns where a member is, by what it says itself. Errors: ErrNoCoordinate,
// ErrUnknown.
func (l *List) Coordinate(name string) (*Coordinate, error) {
	if name == string(l.config.Name) {
		return l.coordinates.ownCoordinate(), nil
	}
	if c := l.coordinates.claimOf(name); c != nil {
		return c, nil
	}
	if l.Status(pki.Name(name)) == "" {
		return nil, fmt.Errorf("%w: %.64q", ErrUnknown, name)
	}
	return nil, fmt.Errorf("node %q: %w: it has not answered a probe of this agent yet", name, ErrNoCoordinate)
}
