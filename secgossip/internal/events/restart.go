package events

import (
	"errors"
	"log/slog"
	"time"

	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// This file deals with events that were accepted before this start.

const (
	// verifyRetry and verifyAgainMax bound the time between two attempts to verify events. A member
	// brings the certificates of issuers within seconds after the start, or when it joins.
	verifyRetry    = time.Second
	verifyRetryMax = 30 * time.Second
)

// loadEvents reads the event log: events are kept for members that lack them, and delivered if the
// observer has not acknowledged them.
func (b *Bus) loadEvents() error {
	var all []loggedEvent
	var err error
	b.log, all, err = openLog(b.config.State.Path, b.config.State.Cluster, b.config.Now(), func(e loggedEvent) {
		if marked, err := wire.ParseOriginEvent(e.raw); err == nil {
			b.store.restoreEvent(marked, e.key, e.raw, e.expires, b.config.Now())
		}
	})
	if b.log == nil {
		return err
	}
	if err != nil {
		b.logger.Warn("event log damaged: events that cannot be read are not delivered", slog.Any("error", err))
	}
	b.log.onWrite = func(err error) { b.config.Unwritten.Note(LogFiles, err) }
	b.payloads.isNeeded = b.log.backlog.needsPayload
	var entries []persist.Entry
	for _, e := range all {
		if e.needsAck {
			b.undeliveredEvents = append(b.undeliveredEvents, e)
		}
		if !b.config.Now().Before(e.expires) {
			continue
		}
		entries = append(entries, persist.Entry{Key: e.key, Expires: e.expires})
	}
	b.journal.Remember(entries) // a crash may have come between the log and the journal
	return nil
}

// deliverUndelivered delivers what the observer has not acknowledged, and goes on with the events that
// cannot be verified yet.
func (b *Bus) deliverUndelivered() {
	later := b.redeliver(b.undeliveredEvents)
	b.undeliveredEvents = nil
	if len(later) == 0 {
		return
	}
	b.running.Go(func() {
		for again := retry.NewTimer(verifyRetry, verifyRetryMax); len(later) > 0; later = b.redeliver(later) {
			again.Failed()
			select {
			case <-b.ctx.Done():
				return
			case <-again.C:
			}
		}
	})
}

// redeliver delivers events of before this start, and drops those that have expired or are no longer
// valid. It returns the events that may be verified later.
func (b *Bus) redeliver(events []loggedEvent) (later []loggedEvent) {
	invalid := make(map[string]int) // number of events, by error
	var valid []Event
	for _, e := range events {
		if !b.config.Now().Before(e.expires) {
			b.recordMissedFromLog(e)
			b.Acknowledge(e.key)
			continue
		}
		event, err := b.verifyLogged(e)
		switch {
		case err == nil && event.isFor(string(b.config.Name), b.config.Members.OwnTags()):
			e.size, e.digest, e.count = event.Size, event.Digest, event.eventCount()
			b.log.backlog.add(e)
			b.notifyAccepted(event)
			valid = append(valid, event)
		case err == nil:
			b.Acknowledge(e.key) // its filters fitted the tags of before
		case mayVerifyLater(err):
			later = append(later, e)
		default:
			invalid[err.Error()]++
			b.Acknowledge(e.key)
		}
	}
	for _, event := range valid { // which may take long if handlers are busy
		b.deliverAccepted(event)
	}
	for what, count := range invalid {
		b.logger.Warn("events from before this start are no longer valid: handlers do not run for them", slog.Int("count", count), slog.String("error", what))
	}
	return later
}

// recordMissedFromLog notes that handlers had not begun with an event of the log when it expired.
func (b *Bus) recordMissedFromLog(e loggedEvent) {
	marked, err := wire.ParseOriginEvent(e.raw)
	if err != nil {
		return
	}
	if event, err := b.config.VerifyExpired(marked.Event); err == nil { // it is still valid as it was
		event.Origin = b.origins.originName(marked.Origin)
		b.recordMissed(event)
	}
}

// verifyLogged verifies an event of the log anew: its client may have been revoked since.
func (b *Bus) verifyLogged(e loggedEvent) (Event, error) {
	marked, err := wire.ParseOriginEvent(e.raw)
	if err != nil {
		return Event{}, err
	}
	event, err := b.config.Verify(marked.Event, b.config.Now())
	if err != nil {
		return Event{}, err
	}
	event.originSigned = e.raw
	event.Origin = b.origins.originName(marked.Origin)
	return event, nil
}

// mayVerifyLater reports whether an event that does not verify now may do so later: a member has still to bring
// the certificate of an issuer, or the clock of this host is behind.
func mayVerifyLater(err error) bool {
	return errors.Is(err, pki.ErrUnknownSigner) || errors.Is(err, pki.ErrNotYetValid)
}
