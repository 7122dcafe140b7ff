package seal

import (
	"crypto/cipher"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func junkDatagram() []byte {
	junk := make([]byte, wire.MaxDatagram)
	rand.NewChaCha8([32]byte{9}).Read(junk)
	return junk
}

func TestDropsDoNotAllocate(t *testing.T) {
	c := newConversation(t)
	replayed := c.seal("x")
	wantDrop(t, "first", c.inbox, replayed, Accepted)
	forged := c.seal("x")
	forged[len(forged)-1] ^= 1
	unknown := newConversation(t, func(c *conversation) { c.alice.Boot[0]++ }).seal("x")
	for _, test := range []struct {
		want     Drop
		datagram []byte
	}{
		{DropSize, make([]byte, 1300)},
		{DropHeader, junkDatagram()},
		{DropSender, unknown},
		{DropReplay, replayed},
		{DropSeal, forged},
	} {
		wantDrop(t, "warm", c.inbox, test.datagram, test.want)
		if got := testing.AllocsPerRun(100, func() { c.inbox.Open(test.datagram, nil) }); got != 0 {
			t.Errorf("%v: %v allocations, want 0", test.want, got)
		}
	}
}

func TestSealingAndOpeningAllocateOnlyThePayload(t *testing.T) {
	c := newConversation(t)
	payload := make([]byte, wire.MaxPayload)
	datagram := make([]byte, 0, wire.MaxDatagram)
	var drop Drop
	for _, test := range []struct {
		name string
		dst  []byte
		most float64
	}{
		{"into the caller's room", make([]byte, 0, wire.MaxPayload), 0},
		{"into memory of its own", nil, 1},
	} {
		got := testing.AllocsPerRun(100, func() {
			sealed, err := c.sender.Seal(datagram, wire.PacketGossip, payload)
			if err != nil {
				t.Fatal(err)
			}
			_, drop = c.inbox.Open(sealed, test.dst)
		})
		if got > test.most || drop != Accepted {
			t.Errorf("%s: %v allocations (%v), want at most %v", test.name, got, drop, test.most)
		}
	}
}

// The benchmarks below report ratios. The contenders take turns within one run, and the median turn of each
// counts, so a busy machine affects them equally. They use one processor, because otherwise each packet for
// memberlist would include the cost of waking another processor.

// A contender repeats one operation the given number of times.
type contender func(times int)

// compareCosts runs the contenders in turn until the benchmark ends, and returns the nanoseconds per
// operation of each. The time of before is not measured.
func compareCosts(b *testing.B, times int, before func(), racers ...contender) []float64 {
	b.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	turns := make([][]time.Duration, len(racers))
	for first := 0; b.Loop(); first++ { // rotate the order, because the first contender has a cold cache
		before()
		for i := range racers {
			i = (first + i) % len(racers)
			start := time.Now()
			racers[i](times)
			turns[i] = append(turns[i], time.Since(start))
		}
	}
	costs := make([]float64, len(racers))
	for i, durations := range turns {
		slices.Sort(durations)
		costs[i] = float64(durations[len(durations)/2].Nanoseconds()) / float64(times)
	}
	b.ReportMetric(0, "ns/op") // hide the meaningless total
	return costs
}

// Threat N05. memberlist gets its most expensive junk: the version byte is valid, so memberlist tries its
// key. Its logger discards all output.
func BenchmarkRejectJunkAgainstMemberlist(b *testing.B) {
	c := newConversation(b)
	junk := junkDatagram()
	junk[0] = 1
	packet := &memberlist.Packet{Buf: junk, From: new(net.UDPAddr)}
	theirs := newIsolatedMemberlist(b, make([]byte, 32))
	nobody := make(chan *memberlist.Packet)
	defer close(nobody)
	go func() { // baseline that receives packets like memberlist and ignores them
		stop := make(chan struct{})
		for {
			select {
			case packet := <-nobody:
				if packet == nil {
					return
				}
			case <-stop:
				return
			}
		}
	}()
	feed := func(to chan *memberlist.Packet) contender {
		return func(times int) {
			for range times {
				to <- packet // blocks until the previous packet is processed
			}
		}
	}
	costs := compareCosts(b, 500, func() {}, func(times int) {
		for range times {
			c.inbox.Open(junk, nil)
		}
	}, feed(theirs.packets), feed(nobody))
	ours, memberlists := costs[0], costs[1]-costs[2]
	b.ReportMetric(ours, "ns/reject")
	b.ReportMetric(memberlists, "ns/memberlist")
	b.ReportMetric(costs[2], "ns/handover")
	b.ReportMetric(memberlists/ours, "x-vs-memberlist")
}

// batch is the number of datagrams in one turn. It is small enough to stay in the CPU cache like a fresh
// datagram, and large enough to hide the overhead of a turn.
const batch = 128

// buffers returns preallocated buffers for a batch, so that the measured code creates no garbage.
func buffers() (all [batch][]byte) {
	for i := range all {
		all[i] = make([]byte, 0, wire.MaxDatagram)
	}
	return all
}

func BenchmarkSealAgainstOthers(b *testing.B) {
	payload := make([]byte, wire.MaxPayload)
	dst := make([]byte, 0, wire.MaxDatagram)
	ours := func(b *testing.B) contender {
		c := newConversation(b)
		return func(times int) {
			for range times {
				if _, err := c.sender.Seal(dst, wire.PacketGossip, payload); err != nil {
					b.Fatal(err)
				}
			}
		}
	}
	nothing := func() {}
	b.Run("bare", func(b *testing.B) { // plain AES-GCM of the same size, plus one AES block
		plaintext := make([]byte, wire.LengthSize+wire.MaxPayload)
		gcm, block, nonce, header := bareGCM(b), mustAES(make([]byte, 32)), make([]byte, 12), make([]byte, 16)
		costs := compareCosts(b, batch, nothing, ours(b), func(times int) {
			for range times {
				block.Encrypt(header, header)
				gcm.Seal(dst, nonce, plaintext, header)
			}
		})
		b.ReportMetric(costs[0], "ns/seal")
		b.ReportMetric(costs[0]/costs[1], "x-vs-bare")
	})
	b.Run("memberlist", func(b *testing.B) { // memberlist's encryption of the same payload
		costs := compareCosts(b, batch, nothing, ours(b), sendEncrypted(b, payload), sendPlain(b, payload))
		b.ReportMetric(costs[0], "ns/seal")
		b.ReportMetric(costs[1]-costs[2], "ns/memberlist")
		b.ReportMetric((costs[1]-costs[2])/costs[0], "x-vs-memberlist")
	})
}

func BenchmarkOpenAgainstOthers(b *testing.B) {
	payload := make([]byte, wire.MaxPayload)
	dst := make([]byte, 0, wire.MaxDatagram) // Open copies the payload here after authentication
	ours := func(b *testing.B) (sealAll func(), open contender) {
		c, datagrams := newConversation(b), buffers()
		return func() { // new datagrams, because each opens only once
				for i := range datagrams {
					datagrams[i], _ = c.sender.Seal(datagrams[i][:0], wire.PacketGossip, payload)
				}
			}, func(times int) {
				for i := range times {
					if _, drop := c.inbox.Open(datagrams[i], dst); drop != Accepted {
						b.Fatal(drop)
					}
				}
			}
	}
	b.Run("bare", func(b *testing.B) {
		sealAll, open := ours(b)
		gcm, block, nonce, header := bareGCM(b), mustAES(make([]byte, 32)), make([]byte, 12), make([]byte, 16)
		datagrams, plaintext := buffers(), make([]byte, wire.LengthSize+wire.MaxPayload)
		before := func() {
			for i := range datagrams {
				datagrams[i] = gcm.Seal(datagrams[i][:wire.HeaderSize], nonce, plaintext, header)
			}
			sealAll()
		}
		costs := compareCosts(b, batch, before, open, func(times int) {
			for i := range times {
				block.Decrypt(datagrams[i][:wire.HeaderSize], datagrams[i][:wire.HeaderSize])
				if _, err := gcm.Open(dst, nonce, datagrams[i][wire.HeaderSize:], header); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.ReportMetric(costs[0], "ns/open")
		b.ReportMetric(costs[0]/costs[1], "x-vs-bare")
	})
	b.Run("memberlist", func(b *testing.B) { // compared with memberlist's encryption, like Seal
		sealAll, open := ours(b)
		costs := compareCosts(b, batch, sealAll, open, sendEncrypted(b, payload), sendPlain(b, payload))
		b.ReportMetric(costs[0], "ns/open")
		b.ReportMetric(costs[1]-costs[2], "ns/memberlist")
		b.ReportMetric((costs[1]-costs[2])/costs[0], "x-vs-memberlist")
	})
}

// sendEncrypted makes memberlist encrypt and send a payload. The benchmarks subtract the cost of sendPlain to
// isolate the encryption.
func sendEncrypted(b *testing.B, payload []byte) contender {
	return newIsolatedMemberlist(b, make([]byte, 32)).send(b, payload)
}

func sendPlain(b *testing.B, payload []byte) contender {
	return newIsolatedMemberlist(b, nil).send(b, payload)
}

// A replay costs only the header and a check of the replay window.
func BenchmarkRejectReplay(b *testing.B) {
	c := newConversation(b)
	datagram := c.seal(string(make([]byte, wire.MaxPayload)))
	c.inbox.Open(datagram, nil)
	b.ReportAllocs()
	for b.Loop() {
		c.inbox.Open(datagram, nil)
	}
}

func bareGCM(b *testing.B) cipher.AEAD {
	gcm, err := cipher.NewGCM(mustAES(make([]byte, 32)))
	if err != nil {
		b.Fatal(err)
	}
	return gcm
}

// An isolatedMemberlist is a memberlist with a fake transport that supplies packets and discards all output.
// Probing and gossip are disabled.
type isolatedMemberlist struct {
	list    *memberlist.Memberlist
	packets chan *memberlist.Packet
}

// newIsolatedMemberlist returns a memberlist that encrypts with key, or does not encrypt if key is nil.
func newIsolatedMemberlist(b *testing.B, key []byte) *isolatedMemberlist {
	b.Helper()
	d := &isolatedMemberlist{packets: make(chan *memberlist.Packet)}
	config := memberlist.DefaultLANConfig()
	config.Name = "here"
	config.Transport = d
	config.SecretKey = key
	config.EnableCompression = false
	config.ProbeInterval, config.GossipInterval, config.PushPullInterval = 0, 0, 0
	config.Logger = log.New(io.Discard, "", 0)
	list, err := memberlist.Create(config)
	if err != nil {
		b.Fatal(err)
	}
	d.list = list
	b.Cleanup(func() {
		if err := list.Shutdown(); err != nil {
			b.Error(err)
		}
	})
	return d
}

// send returns a contender that makes memberlist send a payload to a fixed address.
func (d *isolatedMemberlist) send(b *testing.B, payload []byte) contender {
	to := memberlist.Address{Addr: "192.0.2.1:7946", Name: "web-1"}
	return func(times int) {
		for range times {
			if err := d.list.SendToAddress(to, payload); err != nil {
				b.Fatal(err)
			}
		}
	}
}

func (*isolatedMemberlist) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(127, 0, 0, 1), 7946, nil
}
func (*isolatedMemberlist) WriteTo([]byte, string) (time.Time, error)           { return time.Time{}, nil }
func (d *isolatedMemberlist) PacketCh() <-chan *memberlist.Packet               { return d.packets }
func (*isolatedMemberlist) DialTimeout(string, time.Duration) (net.Conn, error) { return nil, io.EOF }
func (*isolatedMemberlist) StreamCh() <-chan net.Conn                           { return nil }
func (*isolatedMemberlist) Shutdown() error                                     { return nil }

// This is the cost of a new epoch for each peer.
func BenchmarkKeysWithAPeer(b *testing.B) {
	c := newConversation(b)
	b.ReportAllocs()
	for b.Loop() {
		c.senderTo(c.bob)
		c.receiverOf(c.alice)
	}
}
