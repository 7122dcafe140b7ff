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

// Standing is how the other members treat this node, as far as its sockets tell.
type Standing struct {
	// LetIn is when a member last took us for one. Zero: never.
	LetIn time.Time
	// Refused is when a member last ended a stream because of who we are, RefusedSince
	// the first time of that since LetIn, Refusals how often since then, and By who did
	// so last. Dismissed says that one of them gave the reason: we are no member.
	Refused, RefusedSince time.Time
	Refusals              int
	By                    pki.Name
	Dismissed             bool
	// Datagram and Stream are when a datagram of a member, and a stream that a member
	// opened, last came in: whether our port is reached. Zero: never.
	Datagram, Stream time.Time
	// Ahead is how far ahead the clocks of nodes are whose connections were refused for that, minute by minute until
	// now. Zero: there are none. An attacker who has recorded a connection can replay it.
	Ahead time.Duration
	// Impostor is the latest stream that another host has opened in the name of this node.
	Impostor Impostor
}

// standing keeps a Standing but for Datagram, which Transport.datagram has. The zero
// value is ready.
type standing struct {
	mu  sync.Mutex
	now Standing
}

// noteLetIn notes that a member took us for one.
func (s *standing) noteLetIn() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now.LetIn, s.now.RefusedSince, s.now.Refusals, s.now.Dismissed = time.Now(), time.Time{}, 0, false
}

// noteRefused notes that a member did not, and whether it gave the reason.
func (s *standing) noteRefused(by pki.Name, dismissed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now.Refused, s.now.By = time.Now(), by
	s.now.Dismissed = s.now.Dismissed || dismissed
	if s.now.Refusals++; s.now.Refusals == 1 {
		s.now.RefusedSince = s.now.Refused
	}
}

// came notes that a member has opened a stream to us.
func (s *standing) came() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now.Stream = time.Now()
}

// untimely notes Ahead.
func (s *standing) untimely(ahead time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now.Ahead = ahead
}

// noteImpostor records the latest Impostor.
func (s *standing) noteImpostor(impostor Impostor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now.Impostor = impostor
}

// Standing returns how the other members treat this node.
func (t *Transport) Standing() Standing {
	t.standing.mu.Lock()
	defer t.standing.mu.Unlock()
	now := t.standing.now
	if at := t.datagram.Load(); at != 0 {
		now.Datagram = t.begun.Add(time.Duration(at))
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
