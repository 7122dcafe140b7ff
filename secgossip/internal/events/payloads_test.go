package events

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// clientOf assigns a payload to one of ten clients by its last digit.
func clientOf(content []byte) [32]byte { return [32]byte{content[len(content)-1]} }

func (p *payloads) mustPut(t *testing.T, content []byte, expires, now time.Time) payloadDigest {
	t.Helper()
	digest := sha256.Sum256(content)
	if err := p.put(clientOf(content), digest, content, expires, now); err != nil {
		t.Fatal(err)
	}
	return digest
}

func fileNames(t *testing.T, folder string) (names []string) {
	t.Helper()
	for _, entry := range must(os.ReadDir(folder))(t) {
		names = append(names, entry.Name())
	}
	return names
}

// setModTimes sets the modification time of all files in a folder, because these tests use a fake clock.
func setModTimes(t *testing.T, folder string, at time.Time) {
	t.Helper()
	for _, name := range fileNames(t, folder) {
		if err := os.Chtimes(filepath.Join(folder, name), at, at); err != nil {
			t.Fatal(err)
		}
	}
}

// Payloads that are older than a minute are evicted, oldest first, even directly after a restart.
func TestOldPayloadsMakeRoomAfterARestart(t *testing.T) {
	folder, now := t.TempDir(), time.Unix(1_800_000_000, 0)
	p := newPayloads(folder)
	p.maxCount = 4
	var digests []payloadDigest
	for i := range 4 {
		age := time.Duration(4-i) * MinPayloadEvictionAge
		digests = append(digests, p.mustPut(t, testPayload(i, 1000), now.Add(2*time.Hour-age), now.Add(-age)))
		path := p.payloadPath(p.byDigest[digests[i]])
		if err := os.Chtimes(path, now.Add(-age), now.Add(-age)); err != nil {
			t.Fatal(err)
		}
	}
	p = newPayloads(folder)
	p.maxCount = 4
	if err := p.loadPayloads(now); err != nil {
		t.Fatal(err)
	}
	p.mustPut(t, testPayload(4, 1000), now.Add(time.Hour), now)
	for i, digest := range digests {
		if got, want := p.has(digest, 1000), i > 0; got != want {
			t.Errorf("payload %d of 4 is there: %t, want %t", i, got, want)
		}
	}
}

// A new payload is either stored or refused with ErrBusy, both in memory and on disk.
func TestPayloadsAreBounded(t *testing.T) {
	for _, folder := range []string{"", t.TempDir()} {
		now := time.Unix(1_800_000_000, 0)
		p := newPayloads(folder)
		p.maxCount = 16
		var digests []payloadDigest
		for i := range p.maxCount {
			digests = append(digests, p.mustPut(t, testPayload(i, 1000), now.Add(time.Hour), now.Add(time.Duration(i)*time.Millisecond)))
		}
		one := testPayload(1000, 1000)
		late := now.Add(MinPayloadEvictionAge - time.Millisecond)
		if err := p.put(clientOf(one), sha256.Sum256(one), one, late.Add(time.Hour), late); !errors.Is(err, persist.ErrBusy) || p.hasRoom(clientOf(one), 1000, late) {
			t.Errorf("one more: got %v, and room is %t; want persist.ErrBusy", err, p.hasRoom(clientOf(one), 1000, late))
		}
		p.mustPut(t, testPayload(3, 1000), now.Add(2*time.Hour), late) // only extends the expiry of a stored payload
		later := now.Add(MinPayloadEvictionAge)
		if !p.hasRoom(clientOf(one), 1000, later) {
			t.Error("after a minute there is no room for another")
		}
		digest := p.mustPut(t, one, later.Add(time.Hour), later)
		if p.has(digests[0], 1000) || !p.has(digests[1], 1000) || !p.has(digest, 1000) || len(p.byDigest) != p.maxCount || p.byAge.Len() != p.maxCount {
			t.Errorf("%d are held; want %d, and of the oldest that one is gone", len(p.byDigest), p.maxCount)
		}
		if got := p.get(digest); !bytes.Equal(got, one) {
			t.Errorf("got %d bytes, want those that were put", len(got))
		}
		p.expire(now.Add(time.Hour))
		if len(p.byDigest) != 2 || !p.has(digests[3], 1000) || p.bytes != 2000 {
			t.Errorf("%d of %d bytes are held when the others have expired, want 2", len(p.byDigest), p.bytes)
		}
		if folder != "" && len(fileNames(t, folder)) != 2 {
			t.Errorf("there are the files %q, want 2", fileNames(t, folder))
		}
	}
}

func TestPayloadsOfOneMiBAreBoundedToo(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	p := newPayloads("")
	content := make([]byte, wire.MaxLargePayload)
	for i := range maxPayloadBytes >> 20 {
		if err := p.put([32]byte{byte(i % 2)}, payloadDigest{byte(i)}, content, now.Add(time.Hour), now); err != nil {
			t.Fatal(err)
		}
	}
	if p.bytes != maxPayloadBytes || p.hasRoom([32]byte{1}, 600, now) {
		t.Errorf("%d bytes are held, and there is room for more: %t", p.bytes, p.hasRoom([32]byte{1}, 600, now))
	}
}

// Threat C10: one client cannot use all the room, by count or by size. Its new payloads evict its own old
// payloads.
func TestClientThatFillsThePayloadsLeavesRoomForOthers(t *testing.T) {
	flood, other := [32]byte{1}, [32]byte{2}
	for claim, bound := range map[string]func(*payloads){
		"by number": func(p *payloads) { p.maxCount = 16 },
		"by size":   func(p *payloads) { p.maxBytes = 16_000 },
	} {
		folder := t.TempDir()
		now := time.Unix(1_800_000_000, 0)
		p := newPayloads(folder)
		bound(p)
		number := 0
		put := func(client [32]byte) (payloadDigest, error) {
			content := testPayload(number, 1000)
			number++
			digest := sha256.Sum256(content)
			return digest, p.put(client, digest, content, now.Add(time.Hour), now)
		}
		spare := must(put(other))(t)
		oldest := must(put(flood))(t)
		for i := 1; i < 16; i++ {
			_, err := put(flood)
			if busy := errors.Is(err, persist.ErrBusy); busy != (i >= 12) || p.hasRoom(flood, 1000, now) != (i < 11) {
				t.Errorf("%s: payload %d of one client: %v, and there is room for more: %t", claim, i, err, p.hasRoom(flood, 1000, now))
			}
		}
		for i := 1; i < 4; i++ {
			if _, err := put(other); err != nil {
				t.Errorf("%s: payload %d of another: %v", claim, i, err)
			}
		}
		if _, err := put(other); !errors.Is(err, errPayloadsFull) {
			t.Errorf("%s: one more of the other: got %v, want %v", claim, err, errPayloadsFull)
		}
		now = now.Add(MinPayloadEvictionAge)
		if _, err := put(flood); err != nil || !p.has(spare, 1000) || p.has(oldest, 1000) {
			t.Errorf("%s: a minute later one more: %v; the other's oldest is there: %t, and its own: %t", claim, err, p.has(spare, 1000), p.has(oldest, 1000))
		}
		// After a restart, the clients of the stored payloads are unknown.
		setModTimes(t, folder, now)
		p = newPayloads(folder)
		bound(p)
		if err := p.loadPayloads(now); err != nil {
			t.Fatal(err)
		}
		if _, err := put(flood); !errors.Is(err, errPayloadsFull) {
			t.Errorf("%s: after a restart: got %v, want %v", claim, err, errPayloadsFull)
		}
		now = now.Add(MinPayloadEvictionAge)
		for i := range 16 {
			if _, err := put(flood); (err == nil) != (i < 12) {
				t.Errorf("%s: a minute after a restart payload %d: %v", claim, i, err)
			}
		}
	}
}

// The payload of an unacknowledged event survives newer payloads, its expiry and a restart.
func TestPayloadStaysWhileAnEventNeedsIt(t *testing.T) {
	folder, now := t.TempDir(), time.Unix(1_800_000_000, 0)
	b := newBacklog()
	open := func() *payloads {
		p := newPayloads(folder)
		p.maxCount, p.isNeeded = 4, b.needsPayload
		if err := p.loadPayloads(now); err != nil {
			t.Fatal(err)
		}
		return p
	}
	p := open()
	var needed []payloadDigest
	fill := func(from int) {
		for i := from; i < from+4; i++ {
			needed = append(needed, p.mustPut(t, testPayload(i, 1000), now.Add(time.Hour), now))
			b.add(loggedEvent{key: [16]byte{byte(i)}, size: 1000, digest: needed[i], count: 1})
		}
		now = now.Add(MinPayloadEvictionAge)
	}
	there := func() (count int) {
		for _, digest := range needed {
			if p.get(digest) != nil {
				count++
			}
		}
		return count
	}
	fill(0)
	fill(4)
	if got := there(); got != 8 {
		t.Errorf("%d payloads are there, want all 8 that wait for the observer", got)
	}
	// After a restart, the payload of an event is unknown until the event is verified.
	b = newBacklog()
	for i := range needed {
		b.add(loggedEvent{key: [16]byte{byte(i)}})
	}
	p = open()
	now = now.Add(MinPayloadEvictionAge)
	for i, digest := range needed {
		b.add(loggedEvent{key: [16]byte{byte(i)}, size: 1000, digest: digest, count: 1})
	}
	fill(8)
	now = now.Add(time.Hour)
	p.expire(now)
	if there() != 12 {
		t.Errorf("after a restart %d payloads are there, want all 12", there())
	}
	for i := range needed {
		b.acknowledge([16]byte{byte(i)})
	}
	p.expire(now)
	if there() != 0 || len(fileNames(t, folder)) != 0 {
		t.Errorf("%d payloads and %d files are left when nothing needs them, want none", there(), len(fileNames(t, folder)))
	}
}

// An event with the same payload and a later expiry replaces the file, because the file name contains the
// expiry.
func TestPayloadStaysReadableWhileItsFileIsReplaced(t *testing.T) {
	p, content, now := newPayloads(t.TempDir()), testPayload(1, 4096), time.Now()
	digest := p.mustPut(t, content, now.Add(time.Minute), now)
	done := make(chan error)
	go func() {
		for i := range 3000 {
			next := &storedPayload{digest: digest, size: len(content), expiresAt: now.Add(time.Minute + time.Duration(i+1)*time.Millisecond), storedAt: now}
			if err := os.WriteFile(p.payloadPath(next), content, 0o600); err != nil {
				done <- err
				return
			}
			p.addOrReplace(next)
		}
		done <- nil
	}()
	for lost, read := 0, 0; ; read++ {
		select {
		case err := <-done:
			if lost > 0 || err != nil {
				t.Errorf("%d of %d times the payload was not there (%v)", lost, read, err)
			}
			return
		default:
			if p.get(digest) == nil {
				lost++
			}
		}
	}
}

// A restart loads valid payloads, removes expired and invalid files, and never returns a damaged payload.
func TestPayloadsOutliveARestart(t *testing.T) {
	folder := t.TempDir()
	now := time.Unix(1_800_000_000, 0)
	p := newPayloads(folder)
	kept := p.mustPut(t, testPayload(1, 600), now.Add(time.Hour), now)
	damaged := p.mustPut(t, testPayload(2, 600), now.Add(time.Hour), now)
	p.mustPut(t, testPayload(3, 600), now.Add(time.Minute), now)
	path := p.payloadPath(p.byDigest[damaged])
	content := must(os.ReadFile(path))(t)
	content[0] ^= 1
	for name, content := range map[string][]byte{
		filepath.Base(path):                          content,
		"payload-00-1":                               []byte("no digest"),
		"payload-" + strings.Repeat("0", 64):         []byte("no time"),
		filepath.Base(path) + ".new":                 []byte("cut short"),
		filepath.Base(path)[:70] + "-99999999999999": make([]byte, wire.MaxLargePayload+1),
		"nodes": []byte("another's"),
	} {
		if err := os.WriteFile(filepath.Join(folder, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	again := newPayloads(folder)
	if err := again.loadPayloads(now.Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if got := again.get(kept); !bytes.Equal(got, testPayload(1, 600)) {
		t.Errorf("of what was kept there are %d bytes", len(got))
	}
	if got := again.get(damaged); got != nil || again.has(damaged, 600) {
		t.Errorf("of what is damaged %d bytes are given", len(got))
	}
	if got := fileNames(t, folder); len(got) != 2 {
		t.Errorf("there are the files %q, want one payload and the other's", got)
	}
}

func TestPayloadThatCannotBeWrittenIsNotStored(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	p := newPayloads(filepath.Join(t.TempDir(), "gone"))
	content := testPayload(1, 600)
	if err := p.put(clientOf(content), sha256.Sum256(content), content, now.Add(time.Hour), now); err == nil || errors.Is(err, persist.ErrBusy) {
		t.Errorf("got %v, want what writing gave", err)
	}
	if p.has(sha256.Sum256(content), 600) {
		t.Error("the payload is stored after a failed write")
	}
}

// A payload file name that parses must be formatted as the same name again.
func FuzzPayloadNameIsWrittenBackTheSame(f *testing.F) {
	f.Add((&storedPayload{digest: payloadDigest{1}, expiresAt: time.UnixMilli(1_800_000_000_000)}).payloadFileName())
	f.Add("payload-" + strings.Repeat("0", 64) + "-+1")
	f.Add("payload-" + strings.Repeat("A", 64) + "-1")
	f.Add("payload--")
	f.Fuzz(func(t *testing.T, name string) {
		if h, err := parsePayloadName(name); err == nil && h.payloadFileName() != name {
			t.Errorf("%q is read as %q", name, h.payloadFileName())
		}
	})
}

// Oversized files and symbolic links must not be read into memory, even if they are named like payloads.
func TestOversizedAndIrregularFilesAreNotLoadedAsPayloads(t *testing.T) {
	folder, now := t.TempDir(), time.Now()
	name := func(i byte) string {
		return filepath.Join(folder, (&storedPayload{digest: payloadDigest{i}, expiresAt: now.Add(time.Hour)}).payloadFileName())
	}
	for i, size := range []int64{wire.MaxLargePayload, wire.MaxLargePayload + 1} {
		if err := os.WriteFile(name(byte(i)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(name(byte(i)), size); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(os.DevNull, name(2)); err != nil {
		t.Fatal(err)
	}
	p := newPayloads(folder)
	if err := p.loadPayloads(now); err != nil {
		t.Fatal(err)
	}
	if !p.has(payloadDigest{0}, wire.MaxLargePayload) || len(p.byDigest) != 1 {
		t.Errorf("%d payloads were found, want the one that may be", len(p.byDigest))
	}
}

func TestReservedPayloadStaysUntilItsEventsAreReleasedOrExpire(t *testing.T) {
	p, content, now := newPayloads(""), testPayload(1, 1000), time.Unix(1_800_000_000, 0)
	digest := p.mustPut(t, content, now.Add(time.Second), now)
	first := Event{ID: [16]byte{1}, Digest: digest, Size: len(content), Expires: now.Add(time.Hour)}
	second := Event{ID: [16]byte{2}, Digest: digest, Size: len(content), Expires: now.Add(time.Minute)}
	if !p.reserveForEvent(first) || !p.reserveForEvent(second) {
		t.Fatal("a stored payload cannot be reserved")
	}
	p.mustPut(t, content, now.Add(2*time.Second), now) // replaces the copy
	p.endReservation(first)
	p.expire(second.Expires.Add(-time.Second))
	if p.get(digest) == nil {
		t.Error("the payload is gone, want it to stay for the second event")
	}
	p.expire(second.Expires)
	if p.reserveForEvent(first) {
		t.Error("the payload is stored, want it to expire with the second event")
	}
}

// A client fires an old payload again, with a shorter lifetime. Members need time to pull it.
func TestPayloadThatIsStoredAgainCountsAsNew(t *testing.T) {
	p, now := newPayloads(""), time.Unix(1_800_000_000, 0)
	p.maxCount = 4
	digest := p.mustPut(t, testPayload(0, 1000), now.Add(time.Hour), now)
	for i := 1; i < p.maxCount; i++ {
		p.mustPut(t, testPayload(i, 1000), now.Add(time.Hour), now)
	}
	now = now.Add(MinPayloadEvictionAge)
	p.mustPut(t, testPayload(0, 1000), now.Add(time.Minute), now)
	p.mustPut(t, testPayload(p.maxCount, 1000), now.Add(time.Hour), now)
	if p.get(digest) == nil {
		t.Error("the payload was evicted, want an older payload to be evicted")
	}
	other := [32]byte{1, 2, 3}
	if err := p.put(other, digest, testPayload(0, 1000), now.Add(time.Minute), now); err != nil || p.byDigest[digest].client != other {
		t.Errorf("the payload counts for client %x, want %x; error %v", p.byDigest[digest].client, other, err)
	}
}
