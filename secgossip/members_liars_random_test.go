package secgossip

import (
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/internal/test/memnet"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// A lie sends a false report about a member from liar to another member.
type lie func(liar, to, about *host, random *rand.Rand)

// plausibleLies are false reports that an honest member could also send or forward, so they cause no
// quarantine. Each key starts with its threat.
var plausibleLies = map[string]lie{
	"C01 tags": func(liar, to, about *host, random *rand.Rand) {
		liar.sendAsMemberlist(to, aliveMessage(liar.peer(about), randomIncarnation(random), "1"))
	},
	"C01 alive again": func(liar, to, about *host, random *rand.Rand) {
		liar.sendAsMemberlist(to, aliveMessageWithMeta(liar.peer(about), randomIncarnation(random), "\xc0"))
	},
	"C01 address": func(liar, to, about *host, random *rand.Rand) {
		elsewhere := *liar.peer(about)
		elsewhere.VirtualAddr = liar.peer(liar).VirtualAddr
		liar.sendAsMemberlist(to, aliveMessageWithMeta(&elsewhere, randomIncarnation(random), "\xc0"))
	},
	"C02 suspicion by another": func(liar, to, about *host, random *rand.Rand) {
		liar.sendAsMemberlist(to, accusationMessage(suspectMessageType, about.name, randomIncarnation(random), to.name))
	},
	"C02 answer for another": func(liar, to, _ *host, random *rand.Rand) {
		first := random.Uint32N(5000)
		liar.sendAsMemberlist(to, compoundMessage(50, func(i uint32) string { return ackMessage(first + i) }))
	},
	"C03 incarnation that cannot be exceeded": func(liar, to, about *host, random *rand.Rand) {
		liar.sendRawGossip(to, accusationMessage(deadMessageType, about.name, 1<<(29+random.Uint32N(3))+random.Uint32N(2), liar.name))
		liar.sendRawGossip(to, aliveMessageWithMeta(liar.peer(about), 1<<31-1, "\xc0"))
	},
	"C07 state": func(liar, to, about *host, random *rand.Rand) {
		addr := liar.peer(about).VirtualAddr.Addr().As16()
		entry := func(name string, state byte) string {
			return "\x87\xa4Addr\xb0" + string(addr[:]) + "\xabIncarnation" + msgpackUint(randomIncarnation(random)) +
				"\xa4Meta\xc0\xa4Name" + msgpackString(name) + "\xa4Port\xcd\x1f\x0a\xa5State" + string([]byte{state}) + "\xa3Vsn\xa6\x01\x05\x02\x01\x01\x01"
		}
		entries := entry(about.name, byte(random.UintN(4)))
		for i := range 400 {
			entries += entry("x"+string(rune('a'+i%26))+string(rune('a'+i/26)), byte(i%4))
		}
		liar.sendState(to, 401, entries)
	},
	"C08 relay": func(liar, to, about *host, random *rand.Rand) {
		liar.sendAsMemberlist(to, indirectProbe(random.Uint32(), about.name, liar.name, outsideAddress.As16()))
	},
}

// detectableLies are messages that an honest member never sends.
var detectableLies = map[string]lie{
	"C01 record": func(liar, to, about *host, random *rand.Rand) {
		said := liar.peer(about).Record
		said.Sequence += random.Uint64N(1 << 40)
		raw := must(wire.SignRecord(liar.identity.Signing, liar.c.root.Trust().Cluster(), said))(liar.c.t)
		liar.send(to, wire.PacketRecords, must(wire.BatchRecords.Append(nil, [][]byte{raw}))(liar.c.t))
	},
	"C02 everybody is dead": func(liar, to, about *host, _ *rand.Rand) { liar.sendDeadClaims(to, about) },
	"C02 it has left": func(liar, to, about *host, _ *rand.Rand) {
		liar.sendAsMemberlist(to, accusationMessage(deadMessageType, about.name, 1, about.name))
	},
	"C07 lengths": func(liar, to, _ *host, random *rand.Rand) {
		liar.sendState(to, random.Uint32(), "\x87\xc6\xff\xff\xff\xff")
	},
	"C08 probe in another's name": func(liar, to, about *host, random *rand.Rand) {
		liar.sendRawGossip(to, indirectProbe(random.Uint32(), about.name, about.name, outsideAddress.As16()))
	},
	"C11 damaged packets": func(liar, to, about *host, random *rand.Rand) {
		packet := []byte(compoundMessage(3, func(uint32) string { return aliveMessage(liar.peer(about), randomIncarnation(random), "1") }))
		for range 1 + random.IntN(4) {
			packet[random.IntN(len(packet))] = byte(random.Uint32())
		}
		liar.sendRawGossip(to, string(packet))
		kinds := []wire.PacketType{wire.PacketEvents, wire.PacketEpochs, wire.PacketRecords, wire.PacketSummary, wire.PacketReplies, wire.PacketProbe, wire.PacketVouch}
		liar.send(to, kinds[random.IntN(len(kinds))], packet[:1+random.IntN(len(packet)-1)])
	},
}

// outsideAddress is an address that belongs to no member.
var outsideAddress = netip.MustParseAddr("198.51.100.77")

// randomIncarnation returns a plausible incarnation number in three of four calls, and otherwise a large one.
func randomIncarnation(random *rand.Rand) uint32 {
	if random.IntN(4) == 0 {
		return random.Uint32N(1 << 30)
	}
	return random.Uint32N(12)
}

// indirectProbe returns a memberlist message that asks a member to probe about, and to send the result to
// source.
func indirectProbe(sequence uint32, about, by string, source [16]byte) string {
	return "\x01\x88\xa4Nack\xc3\xa4Node" + msgpackString(about) + "\xa4Port\xcd\x1f\x0a\xa5SeqNo" + msgpackUint(sequence) +
		"\xaaSourceAddr\xb0" + string(source[:]) + "\xaaSourceNode" + msgpackString(by) + "\xaaSourcePort\xcd\x1f\x0a\xa6Target\xb0" + string(source[:])
}

// send sends an arbitrary payload to another member in a valid encrypted packet.
func (h *host) send(to *host, kind wire.PacketType, payload []byte) {
	h.c.t.Helper()
	if err := h.node.transport.Send(h.peer(to), kind, payload); err != nil {
		h.c.t.Fatal(err)
	}
}

// sendState opens a stream to another member, and sends arbitrary entries as memberlist's push/pull state.
func (h *host) sendState(to *host, count uint32, entries string) {
	conn, err := h.node.transport.DialAddressTimeout(memberlist.Address{Name: to.name}, time.Second)
	if err != nil {
		return // the peer's stream limit is reached
	}
	defer conn.Close()
	header := "\x06\x83\xa4Join\xc2\xa5Nodes" + string(binary.BigEndian.AppendUint16([]byte{0xcd}, uint16(count))) + "\xacUserStateLen\x00"
	_, _ = conn.Write([]byte(header + entries))
}

// changes returns the member events of a host, except member-join and member-quarantine.
func (h *host) changes() (all []string) {
	for _, e := range h.observations.memberEvents() {
		if !strings.HasPrefix(e, "member-join ") && !strings.HasPrefix(e, "member-quarantine ") {
			all = append(all, e)
		}
	}
	return all
}

// Random false reports of one member must not change the member lists or the events of the other members.
func TestRandomLiesChangeNobodysView(t *testing.T) {
	skipIfShort(t)
	seeds := uint64(4)
	if *liarsDuration > 0 {
		seeds = uint64(*liarsDuration / (2 * time.Minute)) // one seed takes about two minutes
	}
	var want string
	inBubble(t, func(t *testing.T, c *cluster) { want = c.viewsAfterLies(nil, 0) })
	for seed := range seeds {
		lies := maps.Clone(plausibleLies)
		if seed%2 == 1 {
			maps.Copy(lies, detectableLies)
		}
		inBubble(t, func(t *testing.T, c *cluster) {
			if got := c.viewsAfterLies(lies, seed); got != want {
				t.Errorf("seed %d: the others see\n%s\nand without lies\n%s", seed, got, want)
			}
		})
	}
}

// viewsAfterLies changes, crashes and stops some members while one member lies. It returns the member lists
// and events of the honest members.
func (c *cluster) viewsAfterLies(lies map[string]lie, seed uint64) string {
	all := c.startHosts(8)
	liar, others, random := all[7], all[:7], rand.New(rand.NewPCG(seed, 0))
	names := slices.Sorted(maps.Keys(lies))
	for second := range 60 {
		switch second {
		case 10:
			if err := others[1].node.SetTags(map[string]string{"x": "2"}); err != nil {
				c.t.Fatal(err)
			}
		case 20:
			others[6].crash()
			others = others[:6]
		case 30:
			if err := others[5].node.Leave(); err != nil {
				c.t.Fatal(err)
			}
			others[5].stop()
			others = others[:5]
		}
		for range 5 {
			if len(names) > 0 {
				if to, about := others[random.IntN(len(others))], all[random.IntN(7)]; about != to { // about may already be down
					lies[names[random.IntN(len(names))]](liar, to, about, random)
				}
			}
			time.Sleep(time.Second / 5)
		}
	}
	time.Sleep(time.Minute)
	var views []string
	for _, h := range others {
		seen := h.name + " sees"
		for _, m := range h.node.Members() {
			seen += fmt.Sprintf(" %s %s %v", m.Name, m.Status, m.Tags)
		}
		told := h.changes()
		if slices.Contains(told, "member-leave n5") { // a member that was suspected while it left may fail first
			told = slices.DeleteFunc(told, func(e string) bool { return e == "member-failed n5" })
		}
		slices.Sort(told)
		views = append(views, seen+", was told "+strings.Join(told, ", "))
	}
	return strings.Join(views, "\n")
}

var liarsDuration = flag.Duration("liars", 0, "how long members lie to fifty, in virtual time: an hour takes half an hour")

// One, and then three, of fifty members send all kinds of false reports. No member may fail, join or change
// its tags because of them. Real failures must be detected about as fast as usual.
func TestFiftyMembersAndTheirLiars(t *testing.T) {
	if *liarsDuration == 0 {
		t.Skip("takes minutes: run it with -liars 1h")
	}
	for _, count := range []int{1, 3} {
		t.Run(fmt.Sprint(count), func(t *testing.T) { inBubble(t, func(t *testing.T, c *cluster) { c.runWithLiars(count) }) })
	}
}

// runWithLiars runs a cluster of fifty members, of which count send false reports.
func (c *cluster) runWithLiars(count int) {
	t := c.t
	c.net.SetDelay(time.Millisecond, 5*time.Millisecond)
	strangers := 0
	c.net.Tap(func(d memnet.Datagram) {
		if d.To.Addr() == outsideAddress {
			strangers++
		}
	})
	all := c.startHosts(50)
	others, liars := all[:len(all)-count], all[len(all)-count:]
	mortal, others := others[len(others)-1], others[:len(others)-1]
	usual := c.meanDetectionTime(mortal, others, func() {})
	begin, random, sent := time.Now(), rand.New(rand.NewPCG(1, 1)), 0
	lieBy := func(lies map[string]lie) {
		for _, liar := range liars {
			for _, to := range others {
				name := slices.Sorted(maps.Keys(lies))[random.IntN(len(lies))]
				if about := others[random.IntN(len(others))]; about != to {
					lies[name](liar, to, about, random)
					sent++
				}
			}
			for _, about := range others[:4] { // accusing five members would trigger the quarantine
				liar.sendDeadClaims(others[4+random.IntN(len(others)-4)], about)
			}
		}
	}
	for ; time.Since(begin) < *liarsDuration*5/6; time.Sleep(10 * time.Second) {
		lieBy(plausibleLies)
	}
	caught := make(map[string]int)
	for _, h := range others {
		for name := range h.node.members.ListQuarantined() {
			caught[name]++
		}
	}
	t.Logf("after %v, in quarantine at so many: %v", time.Since(begin), caught)
	found := c.meanDetectionTime(mortal, others, func() {
		for _, liar := range liars {
			for _, to := range others {
				plausibleLies["C02 answer for another"](liar, to, mortal, random)
				plausibleLies["C01 alive again"](liar, to, mortal, random)
			}
		}
	})
	for ; time.Since(begin) < *liarsDuration; time.Sleep(10 * time.Second) {
		lieBy(plausibleLies)
		lieBy(detectableLies)
	}
	for _, h := range others {
		if got := slices.DeleteFunc(h.changes(), func(e string) bool { return e == "member-failed "+mortal.name }); len(got) > 0 {
			t.Errorf("%s received %q", h.name, got)
		}
		if got := len(h.node.Members()); got != len(all) {
			t.Errorf("%s knows %d members, want %d", h.name, got, len(all))
		}
	}
	if strangers > 0 {
		t.Errorf("members sent %d packets to an outside address", strangers)
	}
	if found > usual*3/2 {
		t.Errorf("a dead member is found after %v, want at most 1.5 times %v", found, usual)
	}
	t.Logf("%d liars sent %d lies in %v: a dead member is found after %v, and without them after %v", count, sent, *liarsDuration, found, usual)
	// Ten real outages cause true warnings about mortal, also without liars. They would last for an hour.
	mortal.stop()
	all[0].evictKeyOf(mortal)
	c.wantEvictionEndsInfluence(all[0], liars...)
}

// meanDetectionTime disconnects a member several times, and returns the mean time until all others mark it as
// failed. It calls meanwhile repeatedly while it waits.
func (c *cluster) meanDetectionTime(mortal *host, others []*host, meanwhile func()) time.Duration {
	c.t.Helper()
	const times = 5
	await := func(status Status, meanwhile func()) time.Duration {
		begin := time.Now()
		for slices.ContainsFunc(others, func(h *host) bool { return h.node.members.Status(mortal.identity.Name) != status }) {
			meanwhile()
			time.Sleep(100 * time.Millisecond)
			if time.Since(begin) > 2*time.Minute {
				c.t.Fatalf("not everybody notices that %s is %s", mortal.name, status)
			}
		}
		return time.Since(begin)
	}
	var all []netip.Addr
	for _, h := range c.hosts {
		if h != mortal {
			all = append(all, h.addr.Addr())
		}
	}
	var sum time.Duration
	for range times {
		c.net.Partition([]netip.Addr{mortal.addr.Addr()}, all)
		sum += await(StatusFailed, meanwhile)
		c.net.Heal()
		await(StatusAlive, func() {})
	}
	return sum / times
}
