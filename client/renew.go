package client

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/home"
	files "github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/pki"
)

// A client has its certificate and token renewed for the same key after half of their life: beside the
// first call then, or by a timer, because a program may follow a stream for months without another call.
// If that fails, the call does not, and it is tried again later.

const (
	// renewTime bounds an attempt, and with it how long Close may wait for one.
	renewTime = 3 * time.Second
	// renewPause is the longest pause between two attempts of one program.
	renewPause = time.Hour
	// memoryRenewalDelay is how long a program runs before it renews what it cannot write to disk: a
	// command has no use for that.
	memoryRenewalDelay = time.Minute
)

// renewalState is when a client is renewed.
type renewalState struct {
	openedAt time.Time

	mu          sync.Mutex
	nextAttempt time.Time     // of the next attempt; zero: never
	timer       *time.Timer   // looks whether it is time to
	pausedUntil time.Time     // until when no other is made after one that failed
	isRequested bool          // the agent has asked for one: see rpcauth.RenewHeader
	isRenewed   bool          // it was made; see AwaitRenewal
	isUnsaved   bool          // the files have the former certificate and token, because a write has failed
	attemptDone chan struct{} // closed when the attempt under way is over; nil: there is none
	tasks       taskGroup
}

// token returns the token for a call, and has it renewed beside that call when it is time to.
func (c *Client) token() string {
	r := &c.renewals
	r.mu.Lock()
	defer r.mu.Unlock()
	c.renewIfDueLocked()
	return c.current.Load().Token
}

func (c *Client) renewIfDueLocked() {
	if at := c.renewals.nextAttempt; !at.IsZero() && time.Now().After(at) {
		c.renewLocked()
	}
}

// renewByTimer renews the client when it is time to, until Close. It looks at least once in renewPause,
// because the clock may be set, and stands still while the host sleeps.
func (c *Client) renewByTimer() {
	r := &c.renewals
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.isClosed() {
		return
	}
	pause := memoryRenewalDelay // a command is over by then
	if r.timer != nil {
		c.renewIfDueLocked()
		pause = renewPause
		if !r.nextAttempt.IsZero() {
			pause = min(max(time.Until(r.nextAttempt), time.Second), renewPause)
		}
	}
	r.timer = time.AfterFunc(pause, c.renewByTimer)
}

func (r *renewalState) stopTimer() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timer != nil {
		r.timer.Stop()
	}
}

// renewAtOnce is called when the agent asks for it. Nodes that have not met this client refuse it.
func (c *Client) renewAtOnce() {
	r := &c.renewals
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Now().After(r.pausedUntil) {
		r.isRequested = true
		c.renewLocked()
	}
}

// AwaitRenewal waits until the client is renewed, if the agent has asked for that: the keeper that had
// issued it was revoked. It reports whether it has another certificate and token since it was called last.
// Then a call that was refused may succeed.
func (c *Client) AwaitRenewal() bool { return c.awaitRenewal(context.Background()) }

// awaitRenewal is AwaitRenewal until ctx ends.
func (c *Client) awaitRenewal(ctx context.Context) bool {
	r := &c.renewals
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isRequested && r.attemptDone != nil {
		underWay := r.attemptDone
		r.mu.Unlock()
		select {
		case <-underWay: // within renewTime
		case <-ctx.Done():
		}
		r.mu.Lock()
	}
	renewed := r.isRenewed
	r.isRenewed = false
	return renewed
}

// signingToken returns the token to sign with: a renewed one, if the agent has asked for that.
func (c *Client) signingToken(ctx context.Context, now time.Time) ([]byte, error) {
	if c.isClosed() {
		return nil, ErrClosed
	}
	c.awaitRenewal(ctx)
	return files.SigningToken(c.current.Load(), now)
}

// renewLocked begins an attempt.
func (c *Client) renewLocked() {
	r := &c.renewals
	if r.attemptDone == nil && r.tasks.runTask(c.renewIdentity) {
		r.attemptDone = make(chan struct{})
	}
}

func (c *Client) renewIdentity() {
	ctx, cancel := context.WithTimeout(context.Background(), renewTime)
	defer cancel()
	own := c.current.Load()
	renewed, err := c.fetchRenewal(ctx, own, time.Now())
	r := &c.renewals
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.attemptDone)
	r.attemptDone = nil
	if err != nil || r.isUnsaved {
		r.pausedUntil = time.Now().Add(min(pki.TermOf(own.Certificate.Leaf).Life/60, renewPause))
	}
	if err != nil {
		if !r.nextAttempt.IsZero() {
			r.nextAttempt = r.pausedUntil
		}
		return
	}
	c.current.Store(renewed)
	r.isRequested, r.isRenewed = false, r.isRequested
	r.nextAttempt = files.ClientRenewAt(renewed, rand.Float64())
	if r.isUnsaved && !r.nextAttempt.IsZero() {
		r.nextAttempt = r.pausedUntil
	}
	c.connection.Reconnect()
}

// fetchRenewal returns the client with a new certificate and token, which are in its files if those
// can be written.
func (c *Client) fetchRenewal(ctx context.Context, own *home.Client, now time.Time) (*home.Client, error) {
	kept, notKept := files.OpenClientFiles(own)
	if notKept == nil {
		defer kept.Close()
	}
	if again := files.RereadClient(own, now); again != own {
		return again, nil // another process has renewed it
	}
	c.renewals.mu.Lock()
	asked, unsaved := c.renewals.isRequested, c.renewals.isUnsaved
	c.renewals.mu.Unlock()
	if unsaved && !asked && now.Before(files.ClientRenewAt(own, 0)) {
		if notKept != nil {
			return nil, notKept
		}
		return own, c.saveRenewed(kept, own)
	}
	if notKept != nil && !asked && now.Sub(c.renewals.openedAt) < memoryRenewalDelay {
		return nil, notKept
	}
	request, err := files.ClientRenewal(own, now)
	if err != nil {
		return nil, err
	}
	response, err := c.RenewClient(ctx, &secgossipv1.RenewClientRequest{Renewal: request})
	if err != nil {
		return nil, err
	}
	renewed, err := files.RenewedClient(own, response.GetAnswer(), now)
	if err == nil && notKept == nil {
		_ = c.saveRenewed(kept, renewed) // it is in use all the same
	}
	return renewed, err
}

// saveRenewed writes certificate and token to the client's files. On a full disk the former ones stay: a program
// that starts again after their end would be shut out, so it is tried again until it succeeds.
func (c *Client) saveRenewed(to *files.ClientFiles, renewed *home.Client) error {
	err := to.Write(renewed)
	c.renewals.mu.Lock()
	defer c.renewals.mu.Unlock()
	c.renewals.isUnsaved = err != nil
	return err
}
