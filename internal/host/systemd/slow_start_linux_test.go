package systemd

import (
	"strconv"
	"testing"
)

// A host without a cable or without a time server may never reach these targets, so the unit must not wait for them.
func TestAgentStartsBeforeTheNetworkAndTheClockAreReady(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	m := newUnitTest(t)
	targets := map[string]string{"slow-network": "network-online.target", "slow-clock": "time-sync.target"}
	for name, target := range targets {
		m.write("etc/systemd/system/"+name+".service", "[Unit]\nBefore="+target+"\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/usr/bin/sleep 10\n")
		m.write("etc/systemd/system/"+target+".d/slow.conf", "[Unit]\nWants="+name+".service\n")
		m.write("etc/systemd/system/multi-user.target.d/"+name+".conf", "[Unit]\nWants="+target+"\n")
	}
	m.Boot()
	m.wantStatus("member of 'demo', 3 alive, 1 handler")
	since := func(unit, property string) int {
		t.Helper()
		microseconds, err := strconv.Atoi(m.MustRun("systemctl", "show", "--value", "--property="+property, unit))
		if err != nil || microseconds == 0 {
			t.Fatalf("%s of %s: %d (%v)", property, unit, microseconds, err)
		}
		return microseconds
	}
	started := since("secgossip", "ExecMainStartTimestampMonotonic")
	for name, target := range targets {
		if ready := since(name, "ActiveEnterTimestampMonotonic"); started >= ready {
			t.Errorf("the agent was started after %s, which took 10 s: want it to start before", target)
		}
	}
}
