package secgossip

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/secgossip/internal/members"
)

func TestNodeLeavesEvenIfItCannotSignItsLastRecord(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, _ := c.startThree()
		a.identity.Signing.(*keyring.SigningKey).Destroy()
		if err := a.node.Leave(); !errors.Is(err, keyring.ErrDestroyed) {
			t.Errorf("got %v, want ErrDestroyed", err)
		}
		if got := a.node.members.Count(); got != 2 {
			t.Errorf("got %d members, want the two others", got)
		}
	})
}

// logBuffer collects log output. It is safe for concurrent use.
type logBuffer struct {
	mu     sync.Mutex
	buffer bytes.Buffer
}

func (b *logBuffer) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.Write(line)
}

func (b *logBuffer) count(text string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.buffer.String(), text)
}

func TestNodeThatLeftLooksForNobody(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		log := new(logBuffer)
		c.logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		a, b, _ := c.startThree()
		b.crash()
		time.Sleep(time.Minute)
		const away = "node is still away"
		if len(lines(log, "at=a", away)) == 0 {
			t.Fatal("no member contacts the node that failed")
		}
		if err := a.node.Leave(); err != nil {
			t.Fatal(err)
		}
		mark := len(lines(log, "at=a", away))
		time.Sleep(time.Minute)
		if got := len(lines(log, "at=a", away)); got != mark {
			t.Errorf("the node that left tried %d times to reach another", got-mark)
		}
	})
}

// lines returns the lines of a log that contain all of the texts.
func lines(b *logBuffer, texts ...string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var found []string
next:
	for line := range strings.Lines(b.buffer.String()) {
		for _, text := range texts {
			if !strings.Contains(line, text) {
				continue next
			}
		}
		found = append(found, line)
	}
	return found
}

// If UDP to a member is blocked, each affected node logs one warning. memberlist must not warn at every
// probe.
func TestLostProbesByUDPAreNoWarnings(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		log := new(logBuffer)
		c.logger = slog.New(slog.NewTextHandler(log, nil))
		a, b, d := c.startThree()
		c.net.BlockUDP(a.addr.Addr(), b.addr.Addr())
		c.net.BlockUDP(d.addr.Addr(), b.addr.Addr())
		time.Sleep(time.Minute)
		if got := lines(log, "level=WARN"); len(got) != 3 || log.count("its packets go by tcp") != 2 || len(lines(log, "at=b", "no UDP packet of the other members")) != 1 {
			t.Errorf("got %q, want that a and d, once each, cannot reach b, and b's word", got)
		}
	})
}

// Failed sends to a revoked member must not cause warnings.
func TestEvictedMemberCausesNoWarnings(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		log := c.captureLog()
		a, _, _ := c.startThree()
		a.revoke(VerbEvict, "b")
		time.Sleep(time.Minute)
		if got := lines(log, "at=a", "level=WARN", "memberlist"); len(got) > 0 {
			t.Errorf("after b was evicted a complains: %q", got)
		}
	})
}

// A second stop signal closes the node during Leave, or just before it.
func TestANodeThatIsClosedDoesNotLeave(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, _ := c.startThree()
		node := a.node
		if err := node.Close(); err != nil {
			t.Error(err)
		}
		if err := node.Leave(); err == nil {
			t.Error("it reports that it has left")
		}
	})
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, _ := c.startThree()
		begin, node := time.Now(), a.node
		var leaving sync.WaitGroup
		leaving.Go(func() { _ = node.Leave() })
		if err := node.Close(); err != nil {
			t.Error(err)
		}
		if waited := time.Since(begin); waited >= members.LeaveTimeout {
			t.Errorf("it was closed after %v", waited)
		}
		leaving.Wait()
	})
}
