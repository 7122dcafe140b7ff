package health

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/members"
)

// recordLog records the log of the Monitor. The returned function checks for problems for longer than the
// delay of clock warnings, and then checks how often each text is in the log.
func (m *Monitor) recordLog(t *testing.T) (expectLog func(want map[string]int)) {
	var log bytes.Buffer
	m.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
	return func(want map[string]int) {
		t.Helper()
		for range 2 * clockLogDelay / checkInterval {
			m.checkProblems()
			time.Sleep(checkInterval)
		}
		for text, count := range want {
			if got := strings.Count(log.String(), text); got != count {
				t.Errorf("the log has %q %d times, want %d:\n%s", text, got, count, &log)
			}
		}
	}
}

// With two differing clocks, it is unknown which is wrong. A third clock decides.
func TestWarningChangesWhenAThirdClockDecides(t *testing.T) {
	runMonitorTest(t, func(t *testing.T, n *node, m *Monitor) {
		expectLog := m.recordLog(t)
		n.clocks, n.clockOffset = members.ClockView{Clocks: 2, Agree: 1}, time.Hour
		expectLog(map[string]int{`WARN msg="clocks are out of sync`: 1, "is wrong": 0})
		n.clocks = members.ClockView{Clocks: 3, Agree: 1, Offset: time.Hour}
		expectLog(map[string]int{`WARN msg="the clock of this host is wrong`: 1, "a host's clock": 0, "right again": 0})
	})
}

func TestClockThatIsStillWrongIsNotCalledRight(t *testing.T) {
	runMonitorTest(t, func(t *testing.T, n *node, m *Monitor) {
		const warning, solved = `WARN msg="a host's clock is wrong: b is 1h0m0s`, `the clock is right again" problem="a host's clock`
		expectLog := m.recordLog(t)
		n.clocks, n.clockOffset = members.ClockView{Clocks: 3, Agree: 2}, time.Hour
		expectLog(map[string]int{warning: 1})
		n.clocks = members.ClockView{Clocks: 2, Agree: 1} // two clocks have no majority
		expectLog(map[string]int{warning: 1, solved: 0})
		n.clocks, n.clockOffset = members.ClockView{Clocks: 3, Agree: 3}, 0
		expectLog(map[string]int{solved: 1})
	})
}

func TestClockThatIsSetWithinAMinuteIsNotLogged(t *testing.T) {
	runMonitorTest(t, func(t *testing.T, n *node, m *Monitor) {
		expectLog := m.recordLog(t)
		n.clocks = members.ClockView{Clocks: 3, Agree: 1, Offset: time.Hour}
		m.checkProblems()
		time.Sleep(clockLogDelay - time.Second)
		m.checkProblems()
		n.clocks = members.ClockView{Clocks: 3, Agree: 3}
		expectLog(map[string]int{"clock": 0})
	})
}
