// Package systemd is what an agent tells systemd about itself: whether it is ready and how
// it is doing (sd_notify(3)), and how urgent each line of its log is (sd-daemon(3)).
// Without systemd it does nothing. Its tests run the unit of packaging/ under a systemd of
// their own.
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

// Manager is the service manager that started this process. The nil Manager is none.
type Manager struct {
	conn net.Conn

	mu       sync.Mutex
	status   string        // as it was last told
	waitDone chan struct{} // closed when what the service waits for is there; nil: it does not wait
}

// notifySocket names the socket that systemd listens on.
const notifySocket = "NOTIFY_SOCKET"

// Connect returns the service manager, nil if there is none. It takes the socket out of the
// environment: no program that this process starts is to speak for it.
func Connect() *Manager {
	address := os.Getenv(notifySocket)
	if address == "" {
		return nil
	}
	_ = os.Unsetenv(notifySocket) // fails for an invalid name only
	conn, err := net.Dial("unixgram", address)
	if err != nil {
		return nil // systemd ends the start after a while, and says why
	}
	return &Manager{conn: conn}
}

// Ready says that the service runs, and how it is doing.
func (m *Manager) Ready(status string) {
	m.endWait()
	m.sendStates(status, true, "READY=1")
}

// aliveEvery is how often a service that waits says that it is alive.
const aliveEvery = 10 * time.Second

// Waiting says that the service waits for something, as long as it takes, until Ready. To
// systemd it is ready: a start that took so long would hold up the boot, perhaps with what is
// waited for, and would be ended after TimeoutStartSec=.
func (m *Manager) Waiting(status string) {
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
		tick := time.NewTicker(aliveEvery)
		defer tick.Stop()
		for {
			select {
			case <-over:
				return
			case <-tick.C:
				m.Alive()
			}
		}
	}()
}

func (m *Manager) endWait() {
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

// Status says how the service is doing, in one line. What is said already is not repeated.
func (m *Manager) Status(status string) { m.sendStates(status, false) }

// Reloading says that the service reads its settings again. Reloaded follows.
func (m *Manager) Reloading() {
	if m != nil {
		m.sendNotification("RELOADING=1", fmt.Sprintf("MONOTONIC_USEC=%d", monotonicTime().Microseconds()))
	}
}

// Reloaded says that a reload is over, however it went.
func (m *Manager) Reloaded() {
	if m != nil {
		m.sendNotification("READY=1")
	}
}

// Stopping says that the service is about to end by itself: from now on systemd gives it
// the time that it has to stop.
func (m *Manager) Stopping(status string) {
	m.endWait()
	m.sendStates(status, true, "STOPPING=1")
}

// Extend says that a start or a stop will take so much longer from now on.
func (m *Manager) Extend(by time.Duration) {
	if m != nil {
		m.sendNotification(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", by.Microseconds()))
	}
}

// Alive says that the service is not stuck (WatchdogSec=).
func (m *Manager) Alive() {
	if m != nil {
		m.sendNotification("WATCHDOG=1")
	}
}

// sendStates sends states and the status, which goes alone only if it is another one.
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
		return ' ' // it would end the line, or be a command to a terminal
	}, status)
	if !always && status == m.status {
		return
	}
	m.status = status
	m.sendNotification(append(states, "STATUS="+status)...)
}

// sendNotification sends one datagram. An error is ignored, because systemd may not read.
func (m *Manager) sendNotification(states ...string) {
	_, _ = m.conn.Write([]byte(strings.Join(states, "\n")))
}
