package network

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/link"
)

// An address in the settings may not be on this host yet: a VPN comes up later, DHCP is slow,
// an IPv6 address is still tentative. The agent waits for it without a limit. A port may still
// be in use by an agent that is about to end. The agent waits for that too, but only for
// link.TakenPatience, since somebody may have started a second agent by mistake.

// listenRetryInterval is how often a missing address is tried.
const listenRetryInterval = 250 * time.Millisecond

// isAddressMissing reports whether an address is not on this host.
func isAddressMissing(err error) bool { return errors.Is(err, syscall.EADDRNOTAVAIL) }

// isPortInUse reports whether another program has the port.
func isPortInUse(err error) bool { return errors.Is(err, syscall.EADDRINUSE) }

// awaitAddress calls listen until it succeeds, fails for a reason that does not pass, or the
// start is called off.
func (a *agent) awaitAddress(options startOptions, setting, address string, listen func() error) error {
	wait := &link.WaitNotice{Setting: setting, Address: address}
	said := false
	var since time.Time // when the port was first found in use
	for {
		err := listen()
		taken := isPortInUse(err)
		if !taken && !isAddressMissing(err) {
			if said && err == nil {
				a.dispatcher.setWaitReason("")
				a.runner.ReportWait(&link.WaitNotice{Setting: setting, Address: address, IsOver: true})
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
		if !said || wait.IsInUse != taken {
			said, wait.IsInUse = true, taken
			a.dispatcher.setWaitReason(waitText(wait))
			a.runner.ReportWait(wait)
		}
		select {
		case <-options.ctx.Done():
			return link.ErrStartCanceled
		case <-time.After(listenRetryInterval):
		}
	}
}

// waitText is the error that clients get meanwhile.
func waitText(w *link.WaitNotice) string {
	if w.IsInUse {
		return fmt.Sprintf("the agent is not running yet: another program listens on %s (%s)", w.Address, w.Setting)
	}
	return fmt.Sprintf("the agent is not running yet: it waits for the address %s (%s), which is not on this host; if it is mistyped, correct the setting and restart the agent", w.Address, w.Setting)
}

// listenOrWait listens for clients or for readers of the metrics. If the address is not on this host
// yet, it returns a listener that opens later, so that the node can join the cluster.
func (a *agent) listenOrWait(options startOptions, setting, address string, listen func() (net.Listener, error)) (net.Listener, error) {
	var listener net.Listener
	err := a.awaitAddress(options, setting, address, func() (err error) {
		if listener, err = listen(); isAddressMissing(err) {
			listener, err = a.listenLater(setting, address, listen, err), nil
		}
		return err
	})
	return listener, err
}

// deferredListener is a listener on an address that is not on this host yet, or that another program has.
type deferredListener struct {
	listen       func() (net.Listener, error)
	placeholder  deferredAddr
	reportResult func(error) // is called as long as it does not listen, and with nil once it does

	mu     sync.Mutex
	inner  net.Listener // nil: not yet
	closed chan struct{}
	once   sync.Once
}

// deferredAddr is how the banner shows such an address.
type deferredAddr string

func (deferredAddr) Network() string  { return "tcp" }
func (a deferredAddr) String() string { return string(a) }

// listenLater returns a listener that retries listen until it succeeds. reason is the error of the first attempt.
func (a *agent) listenLater(setting, address string, listen func() (net.Listener, error), reason error) net.Listener {
	a.runner.ReportWait(&link.WaitNotice{Setting: setting, Address: address, IsInUse: isPortInUse(reason)})
	failed := func(err error) {
		switch {
		case err == nil:
			a.problems.Clear(setting)
			a.runner.ReportWait(&link.WaitNotice{Setting: setting, Address: address, IsOver: true})
		case isAddressMissing(err):
			a.problems.Set(setting, fmt.Sprintf("the address %s (%s) is not on this host: it does not accept connections there", address, setting),
				"bring its network up, or correct the setting and restart the agent")
		default: // another program has the port
			a.problems.Set(setting, fmt.Sprintf("the agent does not accept connections at %s (%s): %v", address, setting, err),
				"stop the program that has the port, or correct the setting and restart the agent")
		}
	}
	failed(reason)
	when := " (once this host has it)"
	if isPortInUse(reason) {
		when = " (once the port is free)"
	}
	return &deferredListener{listen: listen, placeholder: deferredAddr(address + when), closed: make(chan struct{}), reportResult: failed}
}

// Accept waits for the address too. Call it from one goroutine.
func (l *deferredListener) Accept() (net.Conn, error) {
	for {
		if inner := l.openListener(); inner != nil {
			return inner.Accept()
		}
		select {
		case <-l.closed:
			return nil, net.ErrClosed
		case <-time.After(listenRetryInterval):
		}
	}
}

// openListener returns the inner listener. It tries to open it if necessary, and returns nil if
// that fails.
func (l *deferredListener) openListener() net.Listener {
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-l.closed:
		return nil
	default:
	}
	if l.inner == nil {
		inner, err := l.listen()
		if l.reportResult(err); err != nil {
			return nil
		}
		l.inner = inner
	}
	return l.inner
}

func (l *deferredListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inner == nil {
		return nil
	}
	return l.inner.Close()
}

func (l *deferredListener) Addr() net.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inner == nil {
		return l.placeholder
	}
	return l.inner.Addr()
}

// listenError adds a hint to an error of listening.
func listenError(flag string, at netip.AddrPort, err error) error {
	switch {
	case errors.Is(err, link.ErrStartCanceled):
		return err
	case isPortInUse(err):
		return portInUseError(flag, at)
	case errors.Is(err, fs.ErrPermission):
		err = portDeniedError(flag, at, err)
	}
	return fmt.Errorf("%w: %w", link.ErrSetup, err)
}

func portInUseError(flag string, at netip.AddrPort) *home.Problem {
	return &home.Problem{
		Err:  fmt.Errorf("address %s is already in use%.0w", at, syscall.EADDRINUSE),
		Next: fmt.Sprintf("another agent may be running here; stop it, or name another address by --%s", flag),
	}
}

func portDeniedError(flag string, at netip.AddrPort, err error) error {
	return &home.Problem{
		Err:  fmt.Errorf("address %s: %w", at, err),
		Next: fmt.Sprintf("the agent listens without root's rights: name a port from 1024 on by --%s, or let everybody have that port: `sysctl net.ipv4.ip_unprivileged_port_start=%d`", flag, at.Port()),
	}
}
