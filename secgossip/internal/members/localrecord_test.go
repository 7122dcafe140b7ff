package members

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"math"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// recordingRoster is a fake roster that accepts only records with a higher sequence.
type recordingRoster struct {
	Roster
	mu            sync.Mutex
	record        wire.Record
	announcements int
}

var errStale = errors.New("another record is later")

func (c *recordingRoster) Admit(raw []byte, _ time.Time) (*guard.Peer, error) {
	signed, err := wire.ParseRecord(raw)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if signed.Sequence <= c.record.Sequence {
		return nil, errStale
	}
	c.record = signed.Record
	return nil, nil
}

func (c *recordingRoster) Announce(time.Duration) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.announcements++
	return nil
}

func (c *recordingRoster) endpoints() (texts []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, at := range c.record.Endpoints {
		texts = append(texts, at.String())
	}
	return texts
}

// host is a fake host whose addresses a test can change.
type host struct {
	mu    sync.Mutex
	addrs []netip.Addr
}

func (h *host) setAddresses(texts ...string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.addrs = nil
	for _, text := range texts {
		h.addrs = append(h.addrs, netip.MustParseAddr(text))
	}
}

func (h *host) list(only4 bool) []netip.Addr {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(h.addrs), func(a netip.Addr) bool { return only4 && !a.Is4() })
}

// newTestRecord returns an unopened LocalRecord for a node that listens at bind.
func newTestRecord(t *testing.T, bind string, addresses ...string) (*LocalRecord, *recordingRoster, *host) {
	t.Helper()
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c, h := new(recordingRoster), new(host)
	h.setAddresses(addresses...)
	self := newTestSelf("a")
	self.SigningKey, self.Cluster = key, pki.ClusterID{1}
	return NewLocalRecord(LocalRecordConfig{
		Self: self, Credential: []byte{1}, Boot: NewBootNonce(wire.Version{}), Roster: c, Announcer: c,
		Bind: netip.MustParseAddrPort(cmp.Or(bind, "[::]:0")), IPv4First: bind == "", Addresses: h.list,
		Transport: new(bootRecorder),
	}), c, h
}

func openLocalRecord(t *testing.T, r *LocalRecord) {
	t.Helper()
	if err := r.Open(7946); err != nil {
		t.Fatal(err)
	}
}

// A host that listens on all addresses advertises its addresses of the bound families, public addresses
// first. It advertises loopback only if it has no other address.
func TestRecordListsReachableAddresses(t *testing.T) {
	for _, test := range []struct {
		bind string // "" means all addresses, IPv4 first
		has  []string
		want []string
	}{
		{"", []string{"127.0.0.1", "::1", "10.0.0.1", "2001:db8::1", "203.0.113.1", "fd00::1"}, []string{"203.0.113.1:7946", "10.0.0.1:7946", "[2001:db8::1]:7946", "[fd00::1]:7946"}},
		{"", []string{"127.0.0.1", "::1", "2001:db8::1"}, []string{"[2001:db8::1]:7946"}},
		{"", []string{"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4", "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8", "2001:db8::1"}, []string{
			"10.0.0.1:7946", "10.0.0.2:7946", "10.0.0.3:7946", "10.0.0.4:7946", "10.0.0.5:7946", "10.0.0.6:7946", "10.0.0.7:7946", "[2001:db8::1]:7946"}},
		{"0.0.0.0:0", []string{"127.0.0.1", "10.0.0.1", "203.0.113.1", "2001:db8::1"}, []string{"203.0.113.1:7946", "10.0.0.1:7946"}},
		{"[::]:0", []string{"127.0.0.1", "::1", "2001:db8::1"}, []string{"[2001:db8::1]:7946"}},
		{"[::]:0", []string{"203.0.113.1", "fd00::1", "2001:db8::1"}, []string{"203.0.113.1:7946", "[2001:db8::1]:7946", "[fd00::1]:7946"}},
		{"0.0.0.0:0", []string{"127.0.0.1", "2001:db8::1"}, []string{"127.0.0.1:7946"}},
		{"203.0.113.9:0", []string{"203.0.113.1"}, []string{"203.0.113.9:7946"}},
	} {
		r, c, _ := newTestRecord(t, test.bind, test.has...)
		openLocalRecord(t, r)
		if got := c.endpoints(); !slices.Equal(got, test.want) {
			t.Errorf("bound to %s with %q: told %q, want %q", test.bind, test.has, got, test.want)
		}
	}
}

// The configured address belongs to the router. Hosts in the same network cannot reach each other through it.
func TestHostWithNATAlsoAdvertisesItsPrivateAddress(t *testing.T) {
	for _, test := range []struct {
		named string
		has   []string
		want  []string
	}{
		{"203.0.113.9:17946", []string{"127.0.0.1", "192.168.1.20", "172.17.0.1"}, []string{"203.0.113.9:17946", "192.168.1.20:7946"}},
		{"203.0.113.9:17946", []string{"203.0.113.9", "10.0.0.1"}, []string{"203.0.113.9:17946"}},       // the host has the address, so there is no NAT
		{"203.0.113.9:7946", []string{"203.0.113.1"}, []string{"203.0.113.9:7946", "203.0.113.1:7946"}}, // a move
		{"127.0.0.1:7946", []string{"10.0.0.1"}, []string{"127.0.0.1:7946"}},
	} {
		r, c, _ := newTestRecord(t, "", test.has...)
		r.config.Advertise = []netip.AddrPort{netip.MustParseAddrPort(test.named)}
		openLocalRecord(t, r)
		if got := c.endpoints(); !slices.Equal(got, test.want) {
			t.Errorf("at %q, and named %s: told %q, want %q", test.has, test.named, got, test.want)
		}
	}
}

func TestHostWithoutAnAddressIsNotStarted(t *testing.T) {
	r, _, _ := newTestRecord(t, "0.0.0.0:7946", "2001:db8::1")
	if err := r.Open(7946); err == nil {
		t.Error("a node runs that nobody can reach")
	}
}

func TestOtherAddressesAreAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c, h := newTestRecord(t, "0.0.0.0:0", "203.0.113.1")
		openLocalRecord(t, r)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go r.Run(ctx)
		for _, step := range []struct {
			has, want []string
			announced int
		}{
			{[]string{"203.0.113.1"}, []string{"203.0.113.1:7946"}, 0},
			{[]string{"203.0.113.1", "198.51.100.1"}, []string{"203.0.113.1:7946", "198.51.100.1:7946"}, 1},
			// Without a network, the record stays unchanged.
			{nil, []string{"203.0.113.1:7946", "198.51.100.1:7946"}, 1},
			{[]string{"127.0.0.1"}, []string{"203.0.113.1:7946", "198.51.100.1:7946"}, 1},
		} {
			h.setAddresses(step.has...)
			time.Sleep(2 * addressCheckInterval)
			if got := c.endpoints(); !slices.Equal(got, step.want) || c.announcements != step.announced {
				t.Errorf("with %q: told %q and announced %d times, want %q and %d", step.has, got, c.announcements, step.want, step.announced)
			}
		}
	})
}

func TestSequenceThatCannotBeSignedIsNotKept(t *testing.T) {
	r, _, _ := newTestRecord(t, "203.0.113.1:7946")
	openLocalRecord(t, r)
	before := r.SignedRecord()
	if err := r.publishAbove(math.MaxInt64); err == nil {
		t.Fatal("a sequence that is too large was signed")
	}
	if !bytes.Equal(r.SignedRecord(), before) {
		t.Error("the record in force is another one")
	}
	if err := r.publishAbove(0); err != nil {
		t.Errorf("the next record: %v", err)
	}
}

func TestConcurrentlySignedRecordsAreAllAccepted(t *testing.T) {
	r, _, _ := newTestRecord(t, "203.0.113.1:7946")
	openLocalRecord(t, r)
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range 100 {
				if err := r.publishAbove(0); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
}

// The cluster has a record from an earlier run whose clock was ahead.
func TestALaterRecordIsOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c, _ := newTestRecord(t, "203.0.113.1:7946")
		openLocalRecord(t, r)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go r.Run(ctx)
		for name, hear := range map[string]func(sequence uint64){
			"heard of": func(sequence uint64) { r.ObserveRecord(&guard.Peer{Record: wire.Record{Sequence: sequence}}) },
			"refuted":  r.Refute,
		} {
			c.mu.Lock()
			c.record.Sequence += 1_000_000
			later := c.record.Sequence
			c.mu.Unlock()
			hear(later)
			synctest.Wait()
			if c.record.Sequence <= later {
				t.Errorf("%s: the cluster still holds record %d", name, later)
			}
		}
		if c.announcements != 1 {
			t.Errorf("announced %d times, want once, when it was refuted", c.announcements)
		}
	})
}

// Several records from a copied host arrive before the node signs its next record. That record must exceed
// all of them.
func TestTheLatestRecordIsOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c, _ := newTestRecord(t, "203.0.113.1:7946")
		openLocalRecord(t, r)
		latest := c.record.Sequence + 1_000_000
		for _, sequence := range []uint64{latest - 10, latest, latest - 5} {
			r.ObserveRecord(&guard.Peer{Record: wire.Record{Sequence: sequence}})
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go r.Run(ctx)
		synctest.Wait()
		if c.record.Sequence <= latest {
			t.Errorf("it signed %d, want more than %d", c.record.Sequence, latest)
		}
	})
}

func TestRecordsAfterLeaveKeepTheLeavingFlag(t *testing.T) {
	r, c, _ := newTestRecord(t, "203.0.113.1:7946")
	openLocalRecord(t, r)
	if err := r.Leave(); err != nil {
		t.Fatal(err)
	}
	if err := r.publishAbove(0); err != nil {
		t.Fatal(err)
	}
	if !c.record.IsLeaving {
		t.Error("a node that left says that it is there")
	}
}

// Threat N03: every traffic key depends on the boot nonce. A repeated boot nonce would allow replays and
// repeat AES-GCM nonces.
func TestEveryRunHasABootNonceOfItsOwn(t *testing.T) {
	version := wire.Version{Minor: wire.Minor}
	if first, again := NewBootNonce(version), NewBootNonce(version); again == first {
		t.Errorf("two starts have the boot nonce %x", again)
	}
}

// bootRecorder is a fake transport that stores each new boot nonce.
type bootRecorder struct {
	Transport
	boots [][wire.BootSize]byte
}

func (b *bootRecorder) SetBoot(boot [wire.BootSize]byte) { b.boots = append(b.boots, boot) }

func TestLateRecordsFromTheFutureCauseOneNewBootNonce(t *testing.T) {
	r, c, _ := newTestRecord(t, "", "203.0.113.1")
	transport := r.config.Transport.(*bootRecorder)
	openLocalRecord(t, r)
	for range 2 {
		r.ObserveRecord(&guard.Peer{Record: wire.Record{Sequence: c.record.Sequence + uint64(time.Hour.Milliseconds())}})
		if err := r.publishAbove(0); err != nil || len(transport.boots) != 1 {
			t.Errorf("got %d new nonces, %v, want 1", len(transport.boots), err)
		}
	}
}
