package events

import (
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

const (
	// KnownFile is the name of the file that says which events this node had, so that the next start knows what it
	// has missed.
	KnownFile = "tally"

	// maxKnownFile bounds its content.
	maxKnownFile = wire.MaxTallyBody + maxMissed*(1024+17*persist.MaxMissedIDs) + 64

	// saveEvery is how old what is on disk may be: a node that is killed looks twice at the events of that time.
	saveEvery = 10 * time.Second
)

// known is the content of KnownFile.
type known struct {
	At     time.Time        `cbor:"1,keyasint"` // what expired later, of origins that are not in the tally, was missed
	Tally  []byte           `cbor:"2,keyasint"`
	Missed []persist.Missed `cbor:"3,keyasint,omitempty"`
}

// loadKnown takes up what this node had when it last ran. Without the file it is new: nothing was for it.
func (b *Bus) loadKnown() error {
	b.started = b.config.Now()
	b.since = b.started
	return b.config.State.Load(KnownFile, maxKnownFile, func(content []byte) error {
		var k known
		if err := cose.Unmarshal(content, &k); err != nil {
			return err
		}
		tally, err := wire.ParseWholeTally(k.Tally)
		if err != nil {
			return err
		}
		if k.At.Before(b.since) { // or the clock was ahead then
			b.since = k.At
		}
		b.origins.missed = true
		b.store.restoreTally(tally, b.since)
		for _, one := range k.Missed {
			b.missed.add(one)
			for _, id := range one.IDs {
				if b.config.Missed != nil {
					b.config.Missed(Event{ID: id, Name: one.Name})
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
	case b.changed <- struct{}{}:
	default: // it will
	}
}

// saveLoop writes the file when something has changed, away from everybody who must not wait for the disk.
func (b *Bus) saveLoop() {
	for {
		select {
		case <-b.ctx.Done():
			return
		case <-b.changed:
		}
		if !retry.Sleep(b.ctx, saveEvery) {
			return
		}
		b.config.Unwritten.Note(KnownFile, b.saveKnown())
	}
}

func (b *Bus) saveKnown() error {
	k := known{At: b.config.Now(), Missed: b.Missed()}
	if b.behind.Load() { // what was missed before this start is still to be read
		k.At = b.since
	}
	tally, err := b.store.savedTally().AppendWhole(nil)
	if err != nil {
		return err
	}
	k.Tally = tally
	content, err := cose.Marshal(k)
	if err != nil {
		return err
	}
	return b.config.State.Write(KnownFile, content)
}
