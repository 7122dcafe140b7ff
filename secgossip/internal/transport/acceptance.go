package transport

import (
	"crypto/x509"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Acceptance describes whether the other members accept and reach this node, as observed by the transport.
type Acceptance struct {
	// LastAccepted is when a member last accepted this node in a sync. It is zero if that never happened.
	LastAccepted time.Time
	// LastRefused is when a member last refused this node's identity, and RefusedBy is that member. Refusals
	// counts the refusals since LastAccepted, and RefusedSince is the time of the first. IsDismissed reports
	// whether one of these refusals stated that this node is no longer a member.
	LastRefused, RefusedSince time.Time
	Refusals                  int
	RefusedBy                 pki.Name
	IsDismissed               bool
	// LastDatagram and LastStream are when a datagram and a stream from a member last arrived. They show
	// whether this node's port is reachable. Zero means never.
	LastDatagram, LastStream time.Time
	// ClockOffset is the amount by which the latest untimely preamble was ahead of the local clock. It is
	// zero unless such preambles arrived in each of the last two minutes, or no member has accepted this run
	// yet. An attacker can cause an offset by replaying a recorded connection.
	ClockOffset time.Duration
	// Impostor is the latest stream that another host has opened in the name of this node.
	Impostor Impostor

	refuser *x509.Certificate // certificate of RefusedBy
}

func (a *Acceptance) resetRefusals() {
	a.RefusedSince = time.Time{}
	a.Refusals = 0
	a.IsDismissed = false
}

// acceptanceTracker collects all fields of Acceptance except LastDatagram, which comes from
// Transport.lastDatagram. The zero value is ready to use.
type acceptanceTracker struct {
	mu      sync.Mutex
	current Acceptance
}

// update calls change with the lock held.
func (t *acceptanceTracker) update(change func(*Acceptance)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.current)
}

// recordAccepted records that a member has accepted this node, and resets the refusals.
func (t *acceptanceTracker) recordAccepted() {
	t.update(func(a *Acceptance) {
		a.LastAccepted = time.Now()
		a.resetRefusals()
	})
}

// dropRefusalsIf resets the refusals if the member that refused last is revoked. Other members repeat their refusals.
func (t *acceptanceTracker) dropRefusalsIf(isRevoked func(*x509.Certificate) bool) {
	t.update(func(a *Acceptance) {
		if a.Refusals > 0 && isRevoked(a.refuser) {
			a.resetRefusals()
		}
	})
}

// recordRefused records that a member has refused this node. dismissed is true if the member stated that this
// node is no longer a member.
func (t *acceptanceTracker) recordRefused(by pki.Name, leaf *x509.Certificate, dismissed bool) {
	t.update(func(a *Acceptance) {
		a.LastRefused, a.RefusedBy = time.Now(), by
		a.refuser = leaf
		a.IsDismissed = a.IsDismissed || dismissed
		a.Refusals++
		if a.Refusals == 1 {
			a.RefusedSince = a.LastRefused
		}
	})
}

// Acceptance returns whether the other members currently accept and reach this node.
func (t *Transport) Acceptance() Acceptance {
	t.acceptance.mu.Lock()
	defer t.acceptance.mu.Unlock()
	current := t.acceptance.current
	if current.LastAccepted.IsZero() && current.LastStream.IsZero() {
		current.ClockOffset = time.Duration(t.untimelyOffset.Load()).Round(time.Second)
	}
	if receivedAt := t.lastDatagram.Load(); receivedAt != 0 {
		current.LastDatagram = t.startTime.Add(time.Duration(receivedAt))
	}
	return current
}

// isClosedByPeer reports whether err means that the peer has closed or reset the stream.
func isClosedByPeer(err error) bool {
	for _, target := range []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

// isAlert reports whether err is a TLS alert from the peer.
func isAlert(err error) bool {
	var alert *net.OpError
	return errors.As(err, &alert) && alert.Op == "remote error" // the name that crypto/tls uses
}
