package transport

import (
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Acceptance is how the other members treat this node, as far as its sockets tell.
type Acceptance struct {
	// LastAccepted is when a member last took us for one. Zero: never.
	LastAccepted time.Time
	// LastRefused is when a member last ended a stream because of who we are, RefusedSince
	// the first time of that since LetIn, Refusals how often since then, and By who did
	// so last. Dismissed says that one of them gave the reason: we are no member.
	LastRefused, RefusedSince time.Time
	Refusals                  int
	RefusedBy                 pki.Name
	IsDismissed               bool
	// LastDatagram and Stream are when a datagram of a member, and a stream that a member
	// opened, last came in: whether our port is reached. Zero: never.
	LastDatagram, LastStream time.Time
	// ClockOffset is how far ahead the clocks of nodes are whose connections were refused for that, minute by minute until
	// now. Zero: there are none. An attacker who has recorded a connection can replay it.
	ClockOffset time.Duration
	// Impostor is the latest stream that another host has opened in the name of this node.
	Impostor Impostor
}

// acceptanceTracker keeps a Standing but for Datagram, which Transport.datagram has. The zero
// value is ready.
type acceptanceTracker struct {
	mu      sync.Mutex
	current Acceptance
}

// recordAccepted notes that a member took us for one.
func (s *acceptanceTracker) recordAccepted() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current.LastAccepted, s.current.RefusedSince, s.current.Refusals, s.current.IsDismissed = time.Now(), time.Time{}, 0, false
}

// recordRefused notes that a member did not, and whether it gave the reason.
func (s *acceptanceTracker) recordRefused(by pki.Name, dismissed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current.LastRefused, s.current.RefusedBy = time.Now(), by
	s.current.IsDismissed = s.current.IsDismissed || dismissed
	if s.current.Refusals++; s.current.Refusals == 1 {
		s.current.RefusedSince = s.current.LastRefused
	}
}

// recordStream notes that a member has opened a stream to us.
func (s *acceptanceTracker) recordStream() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current.LastStream = time.Now()
}

// setClockOffset notes Ahead.
func (s *acceptanceTracker) setClockOffset(ahead time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current.ClockOffset = ahead
}

// recordImpostor records the latest Impostor.
func (s *acceptanceTracker) recordImpostor(impostor Impostor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current.Impostor = impostor
}

// Acceptance returns how the other members treat this node.
func (t *Transport) Acceptance() Acceptance {
	t.acceptance.mu.Lock()
	defer t.acceptance.mu.Unlock()
	now := t.acceptance.current
	if at := t.lastDatagram.Load(); at != 0 {
		now.LastDatagram = t.startTime.Add(time.Duration(at))
	}
	return now
}

// isClosedByPeer reports whether an error of a stream says that the other end closed
// it, and neither ourselves nor a deadline.
func isClosedByPeer(err error) bool {
	for _, target := range []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

// isAlert reports whether an error of a stream is what the other end said when its handshake
// failed.
func isAlert(err error) bool {
	var alert *net.OpError
	return errors.As(err, &alert) && alert.Op == "remote error" // as crypto/tls calls it
}
