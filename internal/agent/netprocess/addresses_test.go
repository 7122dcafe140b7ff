package netprocess

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/host/ports"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/test/lab"
)

// waitingAgent returns an agent that has not started, and a channel with its Waiting messages to the runner.
func waitingAgent(t *testing.T) (*process, <-chan *link.WaitNotice) {
	ours, theirs := net.Pipe()
	runner, network := link.New(ours, link.Runner), link.New(theirs, link.Network)
	told := make(chan *link.WaitNotice, 8)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = runner.Serve(link.OnMessage(func(m *link.WaitNotice) error { told <- m; return nil }))
	}()
	t.Cleanup(func() {
		check(t, network.Close())
		check(t, runner.Close())
		<-done
	})
	a := &process{runner: newRunnerClient(network)}
	a.runner.onWait = func() {}
	return a, told
}

func TestAgentWaitsForMissingAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, told := waitingAgent(t)
		there := time.Now().Add(time.Hour)
		err := a.awaitAddress(startOptions{ctx: t.Context(), portTimeout: time.Second}, "bind", "192.0.2.1:7946", func() error {
			if time.Now().Before(there) {
				return &net.OpError{Op: "listen", Err: os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)}
			}
			return nil
		})
		if late := time.Since(there); err != nil || late < 0 || late > listenRetryInterval {
			t.Errorf("it listens %v after the address has come (%v)", late, err)
		}
		synctest.Wait()
		if len(told) != 2 {
			t.Fatalf("the runner was told %d times, want twice", len(told))
		}
		if first, last := <-told, <-told; first.IsOver || first.IsInUse || !last.IsOver || last.Address != "192.0.2.1:7946" {
			t.Errorf("it was told of %+v and %+v", first, last)
		}
	})
}

func TestWaitForPortInUseTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, told := waitingAgent(t)
		begin := time.Now()
		taken := os.NewSyscallError("bind", syscall.EADDRINUSE)
		err := a.awaitAddress(startOptions{ctx: t.Context(), portTimeout: link.InUseTimeout}, "bind", "127.0.0.1:7946", func() error { return taken })
		if waited := time.Since(begin); !errors.Is(err, taken) || waited < link.InUseTimeout || waited > link.InUseTimeout+time.Second {
			t.Errorf("it gives up after %v with %v", waited, err)
		}
		synctest.Wait()
		if len(told) != 1 || !(<-told).IsInUse {
			t.Error("the runner was not told once that the port is taken")
		}
	})
}

func TestWaitForAddressCanBeCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := waitingAgent(t)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Minute, cancel)
		begin := time.Now()
		err := a.awaitAddress(startOptions{ctx: ctx}, "bind", "192.0.2.1:7946", func() error { return syscall.EADDRNOTAVAIL })
		if !errors.Is(err, link.ErrStartCanceled) || time.Since(begin) != time.Minute {
			t.Errorf("got %v after %v", err, time.Since(begin))
		}
	})
}

// Startup does not wait for the RPC address. The listener accepts clients as soon as the address exists.
func TestDeferredListenerOpensWhenAddressAppears(t *testing.T) {
	a, told := waitingAgent(t)
	var mu sync.Mutex
	problem := error(syscall.EADDRNOTAVAIL)
	fail := func(err error) {
		mu.Lock()
		defer mu.Unlock()
		problem = err
	}
	listener, err := a.listenOrWait(startOptions{ctx: t.Context()}, "rpc-addr", "192.0.2.1:7373", func() (net.Listener, error) {
		mu.Lock()
		defer mu.Unlock()
		if problem != nil {
			return nil, problem
		}
		return net.Listen("tcp", "127.0.0.1:0")
	})
	check(t, err)
	problems := problemTexts(a.problems.listActive())
	if len(problems) != 1 || !strings.Contains(listener.Addr().String(), "once this host has it") {
		t.Errorf("status shows %q, the banner %q", problems, listener.Addr())
	}
	accepted := make(chan error, 2)
	go func() {
		for {
			conn, err := listener.Accept()
			accepted <- err
			if err != nil {
				return
			}
			conn.Close()
		}
	}()
	fail(syscall.EADDRINUSE) // another program has taken the port first
	check(t, lab.AwaitFor(t.Context(), 10*time.Second, func(context.Context) error {
		if problems := problemTexts(a.problems.listActive()); !strings.Contains(fmt.Sprint(problems), "address already in use") {
			return fmt.Errorf("while another program has the port, status shows %q", problems)
		}
		return nil
	}))
	fail(nil)
	for range 2 {
		<-told // one message for the start of the wait, one for its end
	}
	conn, err := net.Dial("tcp", listener.Addr().String())
	check(t, err)
	conn.Close()
	check(t, <-accepted)
	problems = problemTexts(a.problems.listActive())
	if len(problems) != 0 {
		t.Errorf("status still shows %q", problems)
	}
	check(t, listener.Close())
	if err := <-accepted; !errors.Is(err, net.ErrClosed) {
		t.Errorf("after the end: %v", err)
	}
}

func TestOnlyAPrivilegedPortGetsTheHintAboutTheSysctl(t *testing.T) {
	first := ports.FirstUnprivileged()
	hints := map[uint16]string{0: "SELinux", first: "SELinux"}
	if first > 1 { // containers often have no privileged ports
		hints[first-1] = fmt.Sprint("ip_unprivileged_port_start=", first-1)
	}
	for port, want := range hints {
		err := portDeniedError("bind", netip.AddrPortFrom(netip.IPv6Unspecified(), port), syscall.EACCES)
		if got := problem.FixOf(err).String(); !strings.Contains(got, want) {
			t.Errorf("port %d: got the hint %q, want %q", port, got, want)
		}
	}
}
