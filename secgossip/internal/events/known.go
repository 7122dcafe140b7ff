package events

import (
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

const (
	// SummaryFile is the name of the file that says which events this node had, so that the next start knows what it
	// has missed.
	SummaryFile = "tally"

	// maxSummaryFileSize bounds its content.
	maxSummaryFileSize = wire.MaxSummaryBody + maxMissed*(1024+17*persist.MaxMissedIDs) + 64

	// saveInterval is how old what is on disk may be: a node that is killed looks twice at the events of that time.
	saveInterval = 10 * time.Second
)

// savedSummary is the content of KnownFile.
type savedSummary struct {
	At      time.Time        `cbor:"1,keyasint"` // what expired later, of origins that are not in the tally, was missed
	Summary []byte           `cbor:"2,keyasint"`
	Missed  []persist.Missed `cbor:"3,keyasint,omitempty"`
}

// loadSummary takes up what this node had when it last ran. Without the file it is new: nothing was for it.
func (b *Bus) loadSummary() error {
	b.startTime = b.config.Now()
	b.missedSince = b.startTime
	return b.config.State.Load(SummaryFile, maxSummaryFileSize, func(content []byte) error {
		var k savedSummary
		if err := cose.Unmarshal(content, &k); err != nil {
			return err
		}
		summary, err := wire.ParseFullSummary(k.Summary)
		if err != nil {
			return err
		}
		if k.At.Before(b.missedSince) { // or the clock was ahead then
			b.missedSince = k.At
		}
		b.origins.hasRunBefore = true
		b.store.restoreSummary(summary, b.missedSince)
		for _, one := range k.Missed {
			b.missed.add(one)
			for _, id := range one.IDs {
				if b.config.OnMissed != nil {
					b.config.OnMissed(Event{ID: id, Name: one.Name})
				}
			}
		}
		b.missed.count.Store(0)
		return nil
	})
}

// SaveSoon has saveLoop write KnownFile, also again when the disk has refused it.
func (b *Bus) SaveSoon() {
	select {
	case b.saveRequests <- struct{}{}:
	default: // it will
	}
}

// saveLoop writes the file when something has changed, away from everybody who must not wait for the disk.
func (b *Bus) saveLoop() {
	for {
		select {
		case <-b.ctx.Done():
			return
		case <-b.saveRequests:
		}
		if !retry.Sleep(b.ctx, saveInterval) {
			return
		}
		b.config.Unwritten.Note(SummaryFile, b.saveSummary())
	}
}

func (b *Bus) saveSummary() error {
	k := savedSummary{At: b.config.Now(), Missed: b.Missed()}
	if b.needsCatchUp.Load() { // what was missed before this start is still to be read
		k.At = b.missedSince
	}
	tally, err := b.store.savedSummary().AppendFull(nil)
	if err != nil {
		return err
	}
	k.Summary = tally
	content, err := cose.Marshal(k)
	if err != nil {
		return err
	}
	return b.config.State.Write(SummaryFile, content)
}
