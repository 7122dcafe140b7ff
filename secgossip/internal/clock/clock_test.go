package clock

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// peers is a Members whose list the test can change.
type peers struct{ list *[]*guard.Peer }

func (p peers) Peers() []*guard.Peer { return *p.list }

// clocks is a Transport that returns the offset of each member's clock.
type clocks func(*guard.Peer) time.Duration

func (c clocks) ClockOffset(p *guard.Peer) (time.Duration, time.Time) { return c(p), time.Now() }

// With two differing clocks, it is unknown which is wrong. A third clock decides.
func TestWarningChangesWhenAThirdClockDecides(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		var members []*guard.Peer
		c := New(Config{
			Name: "web-1", Logger: slog.New(slog.NewTextHandler(&log, nil)), Now: time.Now,
		})
		c.Connect(peers{&members}, clocks(func(*guard.Peer) time.Duration { return time.Hour }))
		watching := make(clockWarnings)
		lookFor := func(d time.Duration) {
			for range d / CompareInterval {
				c.compareClocks(watching)
				time.Sleep(CompareInterval)
			}
		}
		for _, step := range []struct{ joins, want string }{
			{"web-2", "clocks differ"}, {"web-3", "the clock of this host is wrong"},
		} {
			members = append(members, &guard.Peer{Name: pki.Name(step.joins)})
			lookFor(2 * warnDelay)
			if got := strings.Count(log.String(), step.want); got != 1 {
				t.Errorf("with %s the log says %d times %q, want once:\n%s", step.joins, got, step.want, log.String())
			}
		}
	})
}

func TestClockThatIsStillWrongIsNotCalledRight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		wrong, right := &guard.Peer{Name: "web-2"}, &guard.Peer{Name: "web-3"}
		members := []*guard.Peer{wrong, right}
		c := New(Config{
			Name: "web-1", Logger: slog.New(slog.NewTextHandler(&log, nil)), Now: time.Now,
		})
		c.Connect(peers{&members}, clocks(func(p *guard.Peer) time.Duration {
			if p == wrong {
				return time.Hour
			}
			return 0
		}))
		watching := make(clockWarnings)
		c.compareClocks(watching)
		time.Sleep(warnDelay)
		c.compareClocks(watching)
		if !strings.Contains(log.String(), "the clock of a node is wrong") {
			t.Fatalf("the log does not say that a clock is wrong:\n%s", log.String())
		}
		members = []*guard.Peer{wrong} // two clocks have no majority
		c.compareClocks(watching)
		if strings.Contains(log.String(), "right again") {
			t.Errorf("the log says that the clock is right again:\n%s", log.String())
		}
		members, wrong = []*guard.Peer{wrong, right}, nil
		c.compareClocks(watching)
		if got := strings.Count(log.String(), "right again"); got != 1 {
			t.Errorf("once the clock is set, the log says %d times that it is right again, want once:\n%s", got, log.String())
		}
	})
}

func TestClocksOfMembersThatAreGoneAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		watching := make(clockWarnings)
		watching.warnOfClock(slog.New(slog.DiscardHandler), "web-2", time.Hour, "wrong")
		time.Sleep(maxReadingAge)
		if watching.forgetClocks(); len(watching) != 0 {
			t.Errorf("%d clocks are watched, want none", len(watching))
		}
	})
}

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
		got := viewOfClocks(test.ahead)
		if got.Offset != test.offset || got.IsOff() != test.off || got.IsSure() != test.sure {
			t.Errorf("clocks %v ahead: offset %v, off %t, sure %t; want %v, %t, %t", test.ahead, got.Offset, got.IsOff(), got.IsSure(),
				test.offset, test.off, test.sure)
		}
	}
}
