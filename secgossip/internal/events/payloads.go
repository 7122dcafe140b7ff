package events

import (
	"container/list"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// payloads are those that travel beside their events, kept until the events expire: for
// members that pull them. One that an event of the backlog needs stays until the observer has
// acknowledged that event, also across a restart. They are in the state folder, or in memory where
// there is none.
//
// A file is called payload-DIGEST-EXPIRES, SHA-256 in hexadecimal and milliseconds since
// 1970, and holds nothing but the payload: its name is its checksum.
type payloads struct {
	folder         string        // empty: memory only
	writeToken     chan struct{} // holds a token while nobody writes
	lastFailedSize int           // bytes of the last payload that the disk did not take; of who holds the token
	maxCount       int           // maxPayloads, and maxPayloadBytes; a test has fewer
	maxBytes       int
	isNeeded       func(digest payloadDigest, found bool) bool // backlog.needs

	mu       sync.Mutex
	byDigest map[payloadDigest]*storedPayload
	byAge    list.List // of *heldPayload, the one taken in first in front
	bytes    int
}

type payloadDigest = [sha256.Size]byte

type storedPayload struct {
	digest           payloadDigest
	client           [32]byte // who signed its event; zero, which no key is: found at the start
	size             int
	expires          time.Time
	storedAt         time.Time
	isFromEarlierRun bool   // it was there before this start
	content          []byte // nil: in the folder
	ageElement       *list.Element
}

const (
	// maxPayloads and maxPayloadBytes bound what is kept for members: 64 of the largest, or three
	// a second of short ones for as long as events live by default. What is older than PayloadAge and
	// waits for the observer comes on top, and counts in the backlog.
	maxPayloads     = 1024
	maxPayloadBytes = 64 * wire.MaxLargePayload

	// PayloadAge is how long a payload is safe from newer ones when there is no room: a
	// live member has pulled it by then. So a cluster takes in as much in a minute at
	// most, and clients hear that it is busy before anything is lost.
	PayloadAge = time.Minute

	// payloadWait is how long somebody waits for a slow disk.
	payloadWait = acceptTimeout

	payloadPrefix = "payload-"

	// PayloadFiles names the files of payloads for an operator.
	PayloadFiles = payloadPrefix + "*"
)

// errPayloadsFull means that large events come faster than they are spread. It is ErrBusy.
var errPayloadsFull = fmt.Errorf("%w: the payloads of the last minute are %d or have %d MiB", ErrBusy, maxPayloads, maxPayloadBytes>>20)

// errClientPayloadsFull means that those of one client do. It is ErrBusy.
var errClientPayloadsFull = fmt.Errorf("%w: one client's payloads of the last minute are %d or have %d MiB", ErrBusy,
	clientShare(maxPayloads), clientShare(maxPayloadBytes>>20))

// clientShare is how much of a bound is one client's at most. Payloads that were found at the start are in no
// client's share, because their clients are not known. So a client may have more than its share until these payloads
// are a minute old.
func clientShare(most int) int { return most * 3 / 4 }

func newPayloads(folder string) *payloads {
	p := &payloads{
		folder: folder, writeToken: make(chan struct{}, 1), byDigest: make(map[payloadDigest]*storedPayload),
		maxCount: maxPayloads, maxBytes: maxPayloadBytes,
		isNeeded: func(payloadDigest, bool) bool { return false },
	}
	p.writeToken <- struct{}{}
	return p
}

// loadPayloads finds what was kept before this start, and removes what is of no more use.
func (p *payloads) loadPayloads(now time.Time) error {
	if p.folder == "" {
		return nil
	}
	entries, err := os.ReadDir(p.folder)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var found []*storedPayload
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), payloadPrefix) {
			continue
		}
		h, err := parsePayloadName(entry.Name())
		info, statErr := entry.Info()
		if err = errors.Join(err, statErr); err == nil && info.Mode().IsRegular() && info.Size() <= wire.MaxLargePayload && now.Before(h.expires) {
			h.size, h.storedAt, h.isFromEarlierRun = int(info.Size()), info.ModTime(), true
			if h.storedAt.After(now) { // the clock was ahead then
				h.storedAt = now
			}
			found = append(found, h)
			continue
		}
		_ = os.Remove(filepath.Join(p.folder, entry.Name())) // the next start tries again
	}
	// Of those that nothing here needs there may be too many. The ones that expire last stay.
	slices.SortFunc(found, func(a, b *storedPayload) int { return b.expires.Compare(a.expires) })
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, h := range found {
		full := len(p.byDigest) >= p.maxCount || p.bytes+h.size > p.maxBytes
		if full && !p.isNeeded(h.digest, true) || p.byDigest[h.digest] != nil {
			_ = os.Remove(p.payloadPath(h))
			continue
		}
		p.addLocked(h)
	}
	slices.SortFunc(found, func(a, b *storedPayload) int { return a.storedAt.Compare(b.storedAt) })
	for _, h := range found {
		if p.byDigest[h.digest] == h {
			p.byAge.MoveToBack(h.ageElement)
		}
	}
	return nil
}

func (p *payloads) payloadPath(h *storedPayload) string {
	return filepath.Join(p.folder, h.payloadFileName())
}

func (h *storedPayload) payloadFileName() string {
	return fmt.Sprintf("%s%x-%d", payloadPrefix, h.digest, h.expires.UnixMilli())
}

func parsePayloadName(name string) (*storedPayload, error) {
	digest, expires, _ := strings.Cut(strings.TrimPrefix(name, payloadPrefix), "-")
	raw, err := hex.DecodeString(digest)
	millis, numberErr := strconv.ParseInt(expires, 10, 64)
	if err != nil || numberErr != nil || len(raw) != sha256.Size {
		return nil, fmt.Errorf("%q is no payload", name)
	}
	h := &storedPayload{digest: payloadDigest(raw), expires: time.UnixMilli(millis)}
	if h.payloadFileName() != name {
		return nil, fmt.Errorf("%q is not what we call a payload", name) // nor what we would remove
	}
	return h, nil
}

func (p *payloads) addLocked(h *storedPayload) {
	h.ageElement = p.byAge.PushBack(h)
	p.byDigest[h.digest] = h
	p.bytes += h.size
}

func (p *payloads) removeLocked(h *storedPayload) {
	if p.byDigest[h.digest] == h {
		p.byAge.Remove(h.ageElement)
		delete(p.byDigest, h.digest)
		p.bytes -= h.size
	}
}

// has reports whether a payload is here.
func (p *payloads) has(digest payloadDigest, size int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := p.byDigest[digest]
	return h != nil && h.size == size
}

// hasRoom reports whether one more payload of this size can be kept for a client.
func (p *payloads) hasRoom(client [32]byte, size int, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.checkRoomLocked(client, size, now) == nil
}

// checkRoomLocked says why there is none.
//
// Threat C10: one client, whatever it fires, leaves room for others.
func (p *payloads) checkRoomLocked(client [32]byte, size int, now time.Time) error {
	all, own := p.usageLocked(client, func(h *storedPayload) bool { return !h.isEvictable(now) })
	switch {
	case p.exceedsClientShare(own, size):
		return errClientPayloadsFull
	case p.exceedsTotal(all, size):
		return errPayloadsFull
	}
	return nil
}

// payloadUsage is what some payloads take.
type payloadUsage struct{ count, bytes int }

func (f *payloadUsage) add(h *storedPayload) { f.count, f.bytes = f.count+1, f.bytes+h.size }

func (f *payloadUsage) remove(h *storedPayload) { f.count, f.bytes = f.count-1, f.bytes-h.size }

// usageLocked is what those payloads take that count, and a client's among them.
func (p *payloads) usageLocked(client [32]byte, counts func(*storedPayload) bool) (all, own payloadUsage) {
	for _, h := range p.byDigest {
		if !counts(h) {
			continue
		}
		all.add(h)
		if h.client == client {
			own.add(h)
		}
	}
	return all, own
}

// exceedsTotal reports whether one more of this size is too much.
func (p *payloads) exceedsTotal(all payloadUsage, size int) bool {
	return all.count >= p.maxCount || all.bytes+size > p.maxBytes
}

func (p *payloads) exceedsClientShare(own payloadUsage, size int) bool {
	return own.count >= clientShare(p.maxCount) || own.bytes+size > clientShare(p.maxBytes)
}

// isEvictable reports whether a payload may go for a newer one.
func (h *storedPayload) isEvictable(now time.Time) bool {
	return !now.Before(h.expires) || now.Sub(h.storedAt) >= PayloadAge
}

// makeRoomLocked takes out what has expired and, if that makes room, the oldest ones of
// which there are too many: first of the client's own.
func (p *payloads) makeRoomLocked(client [32]byte, size int, now time.Time) ([]*storedPayload, error) {
	out := p.expireLocked(now)
	if err := p.checkRoomLocked(client, size, now); err != nil {
		return out, err
	}
	mayGo := func(h *storedPayload) bool { return h.isEvictable(now) && !p.isNeeded(h.digest, h.isFromEarlierRun) }
	all, own := p.usageLocked(client, func(h *storedPayload) bool { return !h.isEvictable(now) || mayGo(h) })
	take := func(goes func(*storedPayload) bool) {
		for e := p.byAge.Front(); e != nil; {
			h := e.Value.(*storedPayload)
			e = e.Next()
			if !mayGo(h) || !goes(h) {
				continue
			}
			p.removeLocked(h)
			out = append(out, h)
			all.remove(h)
			if h.client == client {
				own.remove(h)
			}
		}
	}
	take(func(h *storedPayload) bool { return h.client == client && p.exceedsClientShare(own, size) })
	take(func(*storedPayload) bool { return p.exceedsTotal(all, size) })
	return out, nil
}

// expireLocked takes out what has expired and nothing needs.
func (p *payloads) expireLocked(now time.Time) (out []*storedPayload) {
	for _, h := range p.byDigest {
		if !now.Before(h.expires) && !p.isNeeded(h.digest, h.isFromEarlierRun) {
			p.removeLocked(h)
			out = append(out, h)
		}
	}
	return out
}

// put keeps a payload whose digest was checked, until its event expires, for the client
// that signed the event. On return it is on disk. Errors: ErrBusy, and what writing gives.
func (p *payloads) put(client [32]byte, digest payloadDigest, content []byte, expires, now time.Time) error {
	patience := time.NewTimer(payloadWait)
	defer patience.Stop()
	select {
	case <-p.writeToken:
		defer func() { p.writeToken <- struct{}{} }()
	case <-patience.C:
		return ErrBusy
	}
	next := &storedPayload{digest: digest, client: client, size: len(content), expires: expires, storedAt: now}
	p.mu.Lock()
	before := p.byDigest[digest]
	if before != nil && !before.expires.Before(expires) {
		p.mu.Unlock()
		return nil
	}
	out, err := p.makeRoomLocked(client, len(content), now)
	p.mu.Unlock()
	p.unlink(out)
	if err != nil && before == nil {
		return err
	}
	if p.folder == "" {
		next.content = content
	} else if err := disk.Write(p.payloadPath(next), content); err != nil {
		p.lastFailedSize = len(content)
		return fmt.Errorf("keeping a payload: %w", err)
	}
	p.replaceSame(next)
	return nil
}

// replaceSame puts a payload that is on disk in the place of the same one that would expire sooner.
func (p *payloads) replaceSame(next *storedPayload) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if before := p.byDigest[next.digest]; before != nil {
		p.removeLocked(before)
		p.unlink([]*storedPayload{before})
	}
	p.addLocked(next)
}

// probeDisk reports whether the disk takes as much again as it refused the last time.
func (p *payloads) probeDisk() error {
	<-p.writeToken
	defer func() { p.writeToken <- struct{}{} }()
	path := filepath.Join(p.folder, payloadPrefix+"probe") // if it stays, the next start removes it
	_ = os.Remove(path)
	if err := disk.WriteNew(path, make([]byte, p.lastFailedSize), 0o600); err != nil {
		return err
	}
	return os.Remove(path)
}

// unlink removes the files of payloads that are not held any more.
func (p *payloads) unlink(out []*storedPayload) {
	for _, h := range out {
		if h.content == nil {
			_ = os.Remove(p.payloadPath(h)) // the next start tries again
		}
	}
}

// get returns a payload, nil if it is not here. One that is damaged is not.
func (p *payloads) get(digest payloadDigest) []byte {
	for {
		p.mu.Lock()
		h := p.byDigest[digest]
		p.mu.Unlock()
		if h == nil {
			return nil
		}
		if h.content != nil {
			return h.content
		}
		content, err := os.ReadFile(p.payloadPath(h)) // of a file of ours; its size was looked at
		if err == nil && len(content) == h.size && sha256.Sum256(content) == digest {
			return content
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) || p.dropUnreadable(h) {
			return nil // with too many open files, say, it is still there
		}
		// It got another name meanwhile, because a later event needs it for longer.
	}
}

// dropUnreadable removes a payload that does not read. It reports whether that was still the one in use.
func (p *payloads) dropUnreadable(h *storedPayload) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byDigest[h.digest] != h {
		return false
	}
	p.removeLocked(h)
	p.unlink([]*storedPayload{h})
	return true
}

// expire removes what has expired.
func (p *payloads) expire(now time.Time) {
	p.mu.Lock()
	out := p.expireLocked(now)
	p.mu.Unlock()
	p.unlink(out)
}

// StorePayload keeps a payload, whose digest was checked, until it expires: for this node and for
// members that pull it. It counts as one of the client's. Errors: ErrBusy, and what writing
// gives.
func (b *Bus) StorePayload(client, digest [32]byte, content []byte, expires time.Time) error {
	err := b.payloads.put(client, digest, content, expires, b.config.Now())
	if !errors.Is(err, ErrBusy) {
		b.config.Unwritten.Note(PayloadFiles, err)
	}
	return err
}

// ProbePayloads has Config.Unwritten told whether the disk takes payloads.
func (b *Bus) ProbePayloads() { b.config.Unwritten.Note(PayloadFiles, b.payloads.probeDisk()) }

// storeClientPayload keeps the payload of a client's event.
func (b *Bus) storeClientPayload(event Event, payload []byte) error {
	if len(payload) != event.Size || sha256.Sum256(payload) != event.Digest {
		return ErrPayload
	}
	return b.StorePayload(event.ClientKey, event.Digest, payload, event.Expires)
}
