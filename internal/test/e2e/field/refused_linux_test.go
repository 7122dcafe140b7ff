package field

import (
	"syscall"
	"testing"
	"time"
)

// The firewall of c rejects incoming connections, so c uses only its own connections. Then c pauses, like a virtual
// machine that moves to another host. The other members must not treat the rejections as a crash.
func TestHostWhoseFirewallRejectsConnectionsSurvivesAPause(t *testing.T) {
	skipIfShort(t)
	// Members mark a crashed agent as failed within 3 s, and a silent host after more than 5 s.
	const pause = 4500 * time.Millisecond
	f := newField(t, "b", "c")
	a, b, c := f.add("a", "203.0.113.1/24"), f.add("b", "203.0.113.2/24"), f.add("c", "203.0.113.3/24")
	f.filter(c, "input", "tcp dport 7946 reject")
	f.start(a, a.gossipAddr())
	f.start(b, b.gossipAddr(), "--join", a.gossipAddr())
	f.start(c, c.gossipAddr(), "--join", a.gossipAddr())
	f.awaitAlive()
	signal := func(signal syscall.Signal) {
		f.must(syscall.Kill(c.PID(), signal))
		f.must(syscall.Kill(c.NetworkPID(), signal))
	}
	for range 2 {
		signal(syscall.SIGSTOP)
		time.Sleep(pause)
		signal(syscall.SIGCONT)
		f.awaitAlive()
	}
	f.checkNoMemberFailed()
}
