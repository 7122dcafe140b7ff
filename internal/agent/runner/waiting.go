package runner

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/host/ports"
	"github.com/secgossip/secgossip/internal/host/systemd"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/pki"
)

// awaitCondition calls try at intervals of pause until try returns true. A stop signal ends the
// wait with link.ErrStartCanceled.
func awaitCondition(signals <-chan os.Signal, pause time.Duration, try func() bool) error {
	tick := time.NewTicker(pause)
	defer tick.Stop()
	for !try() {
		for waiting := true; waiting; {
			select {
			case s := <-signals:
				if s != syscall.SIGHUP { // there is nothing to reload yet
					return link.ErrStartCanceled
				}
			case <-tick.C:
				waiting = len(signals) > 0 // handle pending signals before the next try
			}
		}
	}
	return nil
}

// awaitLock locks the home. If another agent holds the lock, it waits up to timeout, because that agent may
// be exiting.
func awaitLock(
	home homedir.Home, timeout time.Duration, logger *slog.Logger, signals <-chan os.Signal,
) (lock *os.File, err error) {
	deadline, hasLogged := time.Now().Add(timeout), false
	stopped := awaitCondition(signals, timeout/20, func() bool {
		lock, err = home.Lock()
		if err == nil || errors.Is(err, fs.ErrNotExist) || time.Now().After(deadline) {
			return true
		}
		if !hasLogged {
			hasLogged = true
			logger.Warn("another agent is running with this home; waiting for it to exit",
				"program", ports.Process(home.LockedBy()))
		}
		return false
	})
	if stopped != nil {
		return nil, stopped
	}
	return lock, err
}

// clockPause is how often awaitClock checks the clock.
const clockPause = time.Second

// awaitClock calls newRunner again while the newest certificate of this node is not valid yet, and returns its last
// result. A host without a clock battery boots with a time in the past.
func awaitClock(
	manager *systemd.Manager, logger *slog.Logger, signals <-chan os.Signal, newRunner func() (*Runner, error),
) (r *Runner, err error) {
	hasWaited := false
	stopped := awaitCondition(signals, clockPause, func() bool {
		if r, err = newRunner(); !errors.Is(err, pki.ErrNotYetValid) {
			return true
		}
		if !hasWaited {
			hasWaited = true
			logger.Warn("this host's clock is behind; waiting until it is set", "error", err)
			manager.NotifyWaiting("not in the cluster yet: waiting until the clock of this host is set")
		}
		return false
	})
	if stopped != nil {
		return nil, stopped
	}
	if hasWaited {
		logger.Info("the clock is set; resuming startup")
	}
	return r, err
}

// logWaiting logs the reason why the startup of the network process is waiting.
func (r *Runner) logWaiting(m *link.WaitNotice) {
	logger := r.logger.With("setting", m.Setting, "address", m.Address)
	r.addressHolder = ""
	switch {
	case m.Setting == link.WaitForCertificate:
		r.logger.Warn("this host's certificate has expired; waiting for a keeper to renew it")
	case m.IsOver:
		logger.Info("the address is available; resuming startup")
	case m.IsInUse:
		// Limit the lookups to one per second, because they are slow and a compromised network process could
		// send many notices.
		if now := time.Now(); now.Sub(r.holderLookupAt) >= time.Second {
			r.holderLookupAt, r.addressHolder = now, ports.Program(m.Address)
		}
		logger.Warn("the address is in use; waiting until it is free", "program", r.addressHolder)
	default:
		logger.Warn("the address is not on this host; waiting for it to appear. If it is mistyped, " +
			"correct the setting and restart the agent")
	}
}
