package netprocess

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/host/ports"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/problem"
)

// A configured address may not exist on this host yet, for example because a VPN starts later, DHCP is slow,
// or an IPv6 address is still tentative. The agent waits for such an address without a time limit.
//
// A port may still be in use by a previous agent that is exiting. The agent waits for a port only for
// link.InUseTimeout, because the operator may have started a second agent by mistake.

// listenRetryInterval is the time between two attempts to listen on an unavailable address.
const listenRetryInterval = 250 * time.Millisecond

// isAddressMissing reports whether err means that the address is not assigned to this host.
func isAddressMissing(err error) bool { return errors.Is(err, syscall.EADDRNOTAVAIL) }

// isPortInUse reports whether err means that another socket is bound to the port.
func isPortInUse(err error) bool { return errors.Is(err, syscall.EADDRINUSE) }

// awaitAddress retries listen while the address is missing or the port is in use, and notifies the runner of
// the wait. It gives up if the port stays in use for options.portTimeout. It returns link.ErrStartCanceled if
// startup is cancelled.
func (p *process) awaitAddress(options startOptions, setting, address string, listen func() error) error {
	wait := &link.WaitNotice{Setting: setting, Address: address}
	hasLogged := false
	var since time.Time // when the port was first found in use
	for {
		err := listen()
		taken := isPortInUse(err)
		if !taken && !isAddressMissing(err) {
			if hasLogged && err == nil {
				p.dispatcher.setWaitReason("")
				p.runner.reportWait(&link.WaitNotice{Setting: setting, Address: address, IsOver: true})
			}
			return err
		}
		if !taken {
			since = time.Time{}
		} else if since.IsZero() {
			since = time.Now()
		} else if time.Since(since) >= options.portTimeout {
			return err
		}
		if !hasLogged || wait.IsInUse != taken {
			hasLogged, wait.IsInUse = true, taken
			p.dispatcher.setWaitReason(waitText(wait))
			p.runner.reportWait(wait)
		}
		if !retry.Sleep(options.ctx, listenRetryInterval) {
			return link.ErrStartCanceled
		}
	}
}

// waitText returns the error text that RPC clients receive while the agent waits for an address.
func waitText(w *link.WaitNotice) string {
	if w.IsInUse {
		return fmt.Sprintf("the agent is not running yet: another program listens on %s (%s)", w.Address, w.Setting)
	}
	return fmt.Sprintf("the agent is not running yet: it waits for the address %s (%s), which is not on this host; if it is mistyped, correct the setting and restart the agent", w.Address, w.Setting)
}

// listenOrWait opens the RPC or metrics listener. If the address is not on this host yet, it returns a
// deferredListener, so that the node can join the cluster in the meantime.
func (p *process) listenOrWait(
	options startOptions, setting, address string, listen func() (net.Listener, error),
) (net.Listener, error) {
	var listener net.Listener
	err := p.awaitAddress(options, setting, address, func() (err error) {
		if listener, err = listen(); isAddressMissing(err) {
			listener, err = p.listenLater(setting, address, listen, err), nil
		}
		return err
	})
	return listener, err
}

// deferredListener is a net.Listener that binds its address as soon as the address exists and the port is free.
type deferredListener struct {
	listen       func() (net.Listener, error)
	placeholder  deferredAddr
	reportResult func(error) // called after each attempt to listen; nil means success

	ctx    context.Context // cancelled by Close
	cancel context.CancelFunc

	mu       sync.Mutex
	listener net.Listener // nil until listen succeeds
}

// deferredAddr is the address that a deferredListener reports before it is bound. The banner prints it.
type deferredAddr string

func (deferredAddr) Network() string  { return "tcp" }
func (a deferredAddr) String() string { return string(a) }

// listenLater returns a listener that retries listen until it succeeds. reason is the error of the first attempt.
func (p *process) listenLater(setting, address string, listen func() (net.Listener, error), reason error) net.Listener {
	p.runner.reportWait(&link.WaitNotice{Setting: setting, Address: address, IsInUse: isPortInUse(reason)})
	failed := func(err error) {
		switch {
		case err == nil:
			p.problems.Clear(setting)
			p.runner.reportWait(&link.WaitNotice{Setting: setting, Address: address, IsOver: true})
		case isAddressMissing(err):
			p.problems.Set(setting, problem.AddressMissing.New(address, setting))
		default: // usually the port is in use
			p.problems.Set(setting, problem.CannotListen.New(address, setting, err))
		}
	}
	failed(reason)
	when := " (once this host has it)"
	if isPortInUse(reason) {
		when = " (once the port is free)"
	}
	l := &deferredListener{listen: listen, placeholder: deferredAddr(address + when), reportResult: failed}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// Accept waits until the address can be bound, and then for the next connection. Call it from a single goroutine.
func (l *deferredListener) Accept() (net.Conn, error) {
	for {
		if inner := l.openListener(); inner != nil {
			return inner.Accept()
		}
		if !retry.Sleep(l.ctx, listenRetryInterval) {
			return nil, net.ErrClosed
		}
	}
}

// openListener returns the inner listener, and tries to open it first if necessary. It returns nil if that
// fails or l is closed.
func (l *deferredListener) openListener() net.Listener {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		return nil
	}
	if l.listener == nil {
		inner, err := l.listen()
		l.reportResult(err)
		if err != nil {
			return nil
		}
		l.listener = inner
	}
	return l.listener
}

func (l *deferredListener) Close() error {
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.listener == nil {
		return nil
	}
	return l.listener.Close()
}

func (l *deferredListener) Addr() net.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.listener == nil {
		return l.placeholder
	}
	return l.listener.Addr()
}

// explainListenError converts an error from opening a listener, and adds a hint if the port is in use or privileged.
// The result wraps link.ErrSetup, unless the port is in use or startup was cancelled.
func explainListenError(flag string, addr netip.AddrPort, err error) error {
	switch {
	case errors.Is(err, link.ErrStartCanceled):
		return err
	case isPortInUse(err):
		return portInUseError(flag, addr)
	case errors.Is(err, fs.ErrPermission):
		err = portDeniedError(flag, addr, err)
	}
	return fmt.Errorf("%w: %w", link.ErrSetup, err)
}

func portInUseError(flag string, addr netip.AddrPort) *problem.Problem {
	return problem.CannotListen.Wrap(fmt.Errorf("address %s is already in use%.0w", addr, syscall.EADDRINUSE),
		"another agent may be running here; stop it, or specify another address with --{}", flag)
}

func portDeniedError(flag string, addr netip.AddrPort, err error) error {
	err = fmt.Errorf("address %s: %w", addr, err)
	// The sysctl would not help, and would take the lower ports away from other services.
	if addr.Port() >= ports.FirstUnprivileged() || addr.Port() == 0 {
		denied := problem.CannotListen.Wrap(err, "a security policy forbids this port. {}", problem.FindSecurityPolicy())
		denied.Cause = "the port needs no privileges, so SELinux or AppArmor probably confines this process"
		return denied
	}
	return problem.CannotListen.Wrap(err,
		"the agent drops root privileges before it listens: specify a port above 1023 with --{}, "+
			"or allow that port for all users: {}",
		flag, problem.Here("sysctl net.ipv4.ip_unprivileged_port_start={1}", addr.Port()))
}
