package requests

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// A member that no stream gets to, because it is behind a router, gives payloads by packets, in parts. Protocol 5.14.

const (
	// dialGrace is how long a stream may take to be opened before the payload is asked for by packets too.
	dialGrace = 2 * time.Second

	// firstPartTimeout is how long a member may take to answer with the first of the parts that it is asked for, until
	// that is known better, and partsPause how long after the last that came the others count as lost.
	firstPartTimeout = time.Second
	nextPartTimeout  = 100 * time.Millisecond

	// partsTries is how often it is asked in vain.
	partsTries = 5
)

// errNoParts says that a member has not answered, or has no such payload.
var errNoParts = errors.New("it gives no parts of that payload")

// partsPulls are the payloads that come in parts now. The zero value is ready.
type partsPulls struct {
	mu  sync.Mutex
	all map[partsKey]chan wire.Part
}

type partsKey struct {
	from         pki.Name
	digestPrefix [8]byte
}

// openParts has parts sent to the channel until endParts is called. It is false if they are already.
func (p *partsPulls) openParts(key partsKey) (parts chan wire.Part, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.all == nil {
		p.all = make(map[partsKey]chan wire.Part)
	}
	if p.all[key] != nil {
		return nil, false
	}
	p.all[key] = make(chan wire.Part, partsAtOnce)
	return p.all[key], true
}

// partsAtOnce is how many parts are asked for at once: as many as wire.AskParts has bits.
const partsAtOnce = 16

func (p *partsPulls) endParts(key partsKey) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.all, key)
}

// handlePart hands a part to the pull that has asked for it.
func (d *Service) handlePart(from *guard.Peer, _ wire.PacketType, payload []byte) error {
	part, err := wire.ParsePart(payload)
	if err != nil {
		return err
	}
	d.parts.mu.Lock()
	defer d.parts.mu.Unlock()
	select {
	case d.parts.all[partsKey{from.Name, part.Of}] <- part:
	default: // nobody has asked, or it came twice
	}
	return nil
}

// pullParts fetches a payload by packets, in whichever way they get to the member.
func (d *Service) pullParts(ctx context.Context, from *guard.Peer, digest [32]byte, size int) ([]byte, error) {
	key := partsKey{from.Name, [8]byte(digest[:])}
	coming, ok := d.parts.openParts(key)
	if !ok {
		return nil, errNoParts
	}
	defer d.parts.endParts(key)
	got := newPartialPayload(size)
	within := firstPartTimeout
	for tries := 0; ; {
		first := slices.Index(got.have, false)
		if first < 0 {
			break
		}
		ask := wire.AskParts{Digest: digest, First: uint16(first), Wanted: got.missingFrom(first)}
		_ = d.config.Transport.Send(from, wire.PacketAskParts, ask.Append(nil)) // it is asked again
		took, came, err := got.receiveParts(ctx, coming, first, within)
		if err != nil {
			return nil, err
		}
		if came {
			tries, within = 0, min(firstPartTimeout, 2*took+nextPartTimeout)
			continue
		}
		within = firstPartTimeout
		if tries++; tries == partsTries {
			return nil, errNoParts
		}
	}
	if sha256.Sum256(got.content) != digest {
		return nil, errPayloadMismatch
	}
	return got.content, nil
}

// partialPayload is a payload of which some parts have come.
type partialPayload struct {
	content []byte
	have    []bool // by number
}

func newPartialPayload(size int) *partialPayload {
	return &partialPayload{make([]byte, size), make([]bool, (size+wire.PartSize-1)/wire.PartSize)}
}

// missingFrom returns the parts that have not come, of partsAtOnce from number first on, as wire.AskParts names them.
func (p *partialPayload) missingFrom(first int) (wanted uint16) {
	for i, have := range p.have[first:min(first+partsAtOnce, len(p.have))] {
		if !have {
			wanted |= 1 << i
		}
	}
	return wanted
}

// receiveParts takes in the parts that were asked for from number first on, until all have come or the next one is late. It
// returns whether any part has come, and how long the first one took.
func (p *partialPayload) receiveParts(ctx context.Context, coming <-chan wire.Part, first int, within time.Duration) (took time.Duration, came bool, err error) {
	asked := time.Now()
	for wait := within; p.missingFrom(first) != 0; wait = nextPartTimeout {
		part, err := nextPart(ctx, coming, wait)
		if err != nil || part == nil {
			return took, came, err
		}
		if len(part.Content) == 0 {
			return took, came, errNoParts
		}
		if p.add(*part) && !came {
			took, came = time.Since(asked), true
		}
	}
	return took, came, nil
}

// add reports whether a part is new and fits the payload, and takes it in.
func (p *partialPayload) add(part wire.Part) bool {
	number, at := int(part.Number), int(part.Number)*wire.PartSize
	if number >= len(p.have) || p.have[number] || len(part.Content) != min(wire.PartSize, len(p.content)-at) {
		return false
	}
	copy(p.content[at:], part.Content)
	p.have[number] = true
	return true
}

// nextPart waits for a part. It returns nil if none comes in time.
func nextPart(ctx context.Context, coming <-chan wire.Part, wait time.Duration) (*wire.Part, error) {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case part := <-coming:
		return &part, nil
	case <-timer.C:
		return nil, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// answerParts sends the parts of a payload that a member asks for.
func (d *Service) answerParts(from *guard.Peer, _ wire.PacketType, payload []byte) error {
	ask, err := wire.ParseAskParts(payload)
	if err != nil {
		return err
	}
	if !d.payloads.Take(from.Name) {
		return nil // it asks again
	}
	if !d.config.Transport.Background(func(context.Context) {
		defer d.payloads.GiveBack(from.Name)
		d.sendParts(from, ask)
	}) {
		d.payloads.GiveBack(from.Name)
	}
	return nil
}

func (d *Service) sendParts(to *guard.Peer, ask wire.AskParts) {
	part := wire.Part{Of: [8]byte(ask.Digest[:]), Number: ask.First}
	content := d.config.Payload(ask.Digest)
	if content == nil {
		_ = d.config.Transport.Send(to, wire.PacketPart, part.Append(nil)) // it asks again
		return
	}
	for i := range partsAtOnce {
		at := (int(ask.First) + i) * wire.PartSize
		if ask.Wanted&(1<<i) != 0 && at < len(content) {
			part.Number = ask.First + uint16(i)
			part.Content = content[at:min(at+wire.PartSize, len(content))]
			_ = d.config.Transport.Send(to, wire.PacketPart, part.Append(nil)) // likewise
		}
	}
}

// handleOffer fetches a long reply from a member that cannot open a stream to this node. Like those by stream, few are
// fetched at once.
func (d *Service) handleOffer(from *guard.Peer, _ wire.PacketType, payload []byte) error {
	offer, err := wire.ParseOffer(payload)
	if err != nil {
		return err
	}
	if !d.replies.Take(from.Name) {
		return nil // it is offered again
	}
	if !d.config.Transport.Background(func(ctx context.Context) {
		defer d.replies.GiveBack(from.Name)
		ctx, cancel := context.WithTimeout(ctx, payloadTimeout)
		defer cancel()
		if raw, err := d.pullParts(ctx, from, offer.Digest, offer.Size); err == nil {
			_ = d.config.Reply(from, raw) // which confirms it
		}
	}) {
		d.replies.GiveBack(from.Name)
	}
	return nil
}
