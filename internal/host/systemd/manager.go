// Package systemd integrates the agent with systemd. A [Manager] reports readiness and status (sd_notify(3)), and does
// nothing without systemd. The tests run the unit file of packaging/ under a private systemd instance.
package systemd

import (
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"time"
	"unicode"
)

// Manager is a connection to the service manager that started this process. The methods of a nil Manager do nothing.
type Manager struct {
	conn net.Conn

	mu       sync.Mutex
	status   string        // last status sent
	waitDone chan struct{} // closed to stop the watchdog pings of NotifyWaiting; nil if not waiting
}

// notifySocket is the environment variable that holds the address of systemd's notification socket.
const notifySocket = "NOTIFY_SOCKET"

// Connect connects to the service manager, and returns nil if there is none. It removes the socket from the
// environment, so that child processes do not send notifications.
func Connect() *Manager {
	address := os.Getenv(notifySocket)
	if address == "" {
		return nil
	}
	_ = os.Unsetenv(notifySocket) // fails only for an invalid name
	conn, err := net.Dial("unixgram", address)
	if err != nil {
		return nil // systemd reports a startup timeout later
	}
	return &Manager{conn: conn}
}

// NotifyReady reports that the service has started, and sets its status line.
func (m *Manager) NotifyReady(status string) {
	m.stopWatchdogPings()
	m.sendStates(status, true, "READY=1")
}

// watchdogPingInterval is the interval between watchdog pings while the service waits.
const watchdogPingInterval = 10 * time.Second

// NotifyWaiting reports that the service waits for a precondition, and pings the watchdog until NotifyReady or
// NotifyStopping is called. It already sends READY=1, because a long startup would block the boot and fail after
// TimeoutStartSec=. The blocked boot might even delay the precondition.
func (m *Manager) NotifyWaiting(status string) {
	if m == nil {
		return
	}
	m.sendStates(status, true, "READY=1")
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waitDone != nil {
		return
	}
	over := make(chan struct{})
	m.waitDone = over
	go func() {
		tick := time.NewTicker(watchdogPingInterval)
		defer tick.Stop()
		for {
			select {
			case <-over:
				return
			case <-tick.C:
				m.NotifyAlive()
			}
		}
	}()
}

func (m *Manager) stopWatchdogPings() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waitDone != nil {
		close(m.waitDone)
		m.waitDone = nil
	}
}

// SetStatus sets the status line of the service. It sends nothing if the status is unchanged.
func (m *Manager) SetStatus(status string) { m.sendStates(status, false) }

// NotifyReloading reports that the service is reloading its settings. Call NotifyReloaded afterwards.
func (m *Manager) NotifyReloading() {
	m.sendNotification("RELOADING=1", fmt.Sprintf("MONOTONIC_USEC=%d", monotonicTime().Microseconds()))
}

// NotifyReloaded reports that a reload has ended, whether or not it succeeded.
func (m *Manager) NotifyReloaded() { m.sendNotification("READY=1") }

// NotifyStopping reports that the service is shutting down. This starts systemd's stop timeout.
func (m *Manager) NotifyStopping(status string) {
	m.stopWatchdogPings()
	m.sendStates(status, true, "STOPPING=1")
}

// NotifyAlive pings the watchdog (WatchdogSec=).
func (m *Manager) NotifyAlive() { m.sendNotification("WATCHDOG=1") }

// sendStates sends states and the status line. Unless always is true, it sends nothing if the status is unchanged.
func (m *Manager) sendStates(status string, always bool, states ...string) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	status = strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' ' // prevents injected lines and terminal escapes
	}, status)
	if !always && status == m.status {
		return
	}
	m.status = status
	m.sendNotification(append(states, "STATUS="+status)...)
}

// sendNotification sends one datagram. It ignores errors, because systemd may not be reading the socket.
func (m *Manager) sendNotification(states ...string) {
	if m != nil {
		_, _ = m.conn.Write([]byte(strings.Join(states, "\n")))
	}
}
