package secgossip

import (
	"encoding/binary"
	"math/rand/v2"
	"net/netip"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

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
