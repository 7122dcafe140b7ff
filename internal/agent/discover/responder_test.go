package discover

import (
	"bytes"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/mdns"
	"github.com/miekg/dns"
	"golang.org/x/net/ipv4"
)

const testService = "_secgossip-test._udp"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newZone() mdns.Zone {
	return must(mdns.NewMDNSService("a", testService, "", "a.local.", 7946, []net.IP{{127, 0, 0, 1}}, []string{"x"}))
}

// newQuery returns a query that asks count times for the service.
func newQuery(count int) []byte {
	query := new(dns.Msg).SetQuestion(testService+".local.", dns.TypePTR)
	query.Id = 1
	query.Question = slices.Repeat(query.Question, count)
	return must(query.Pack())
}

func TestRepeatedQuestionIsAnsweredOnce(t *testing.T) {
	want := answerQuery(newZone(), newQuery(1))
	if got := answerQuery(newZone(), newQuery(200)); want == nil || !bytes.Equal(got, want) {
		t.Errorf("got %d bytes, want the %d bytes for one question", len(got), len(want))
	}
}

// One loopback address stands for the group, so the test needs no multicast.
func TestResponderAnswersOnlyItsGroupOnItsInterface(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs several loopback addresses")
	}
	lo, group, unicast := must(net.InterfaceByName("lo")), net.IP{127, 0, 0, 1}, net.IP{127, 0, 0, 2}
	for _, test := range []struct {
		name        string
		destination net.IP
		iface       *net.Interface
		isAnswered  bool
	}{
		{"group", group, nil, true},
		{"group on the interface", group, lo, true},
		{"group on another interface", group, &net.Interface{Index: lo.Index + 1}, false},
		{"unicast", unicast, nil, false},
	} {
		conn := must(net.ListenUDP("udp4", &net.UDPAddr{IP: test.destination}))
		if err := ipv4.NewPacketConn(conn).SetControlMessage(ipv4.FlagDst|ipv4.FlagInterface, true); err != nil {
			t.Fatal(err)
		}
		r := &responder{zone: newZone(), iface: test.iface, conns: []*net.UDPConn{conn}}
		r.goroutines.Go(func() { r.serveGroup(conn, group) })
		peer := must(net.Dial("udp4", conn.LocalAddr().String()))
		must(peer.Write(newQuery(1)))
		timeout := 200 * time.Millisecond
		if test.isAnswered {
			timeout = time.Minute
		}
		peer.SetDeadline(time.Now().Add(timeout))
		if size, _ := peer.Read(make([]byte, maxQuerySize)); (size > 0) != test.isAnswered {
			t.Errorf("%s: got %d bytes, want an answer: %t", test.name, size, test.isAnswered)
		}
		peer.Close()
		r.closeSockets()
	}
}

func FuzzAnswerIsSmallAndGetsNoAnswer(f *testing.F) {
	random := rand.New(rand.NewPCG(1, 0))
	for range 50 {
		query := newQuery(1 + random.IntN(100))
		query[random.IntN(len(query))] ^= byte(random.IntN(256))
		f.Add(query)
	}
	zone := newZone()
	f.Fuzz(func(t *testing.T, query []byte) {
		answer := answerQuery(zone, query)
		if len(answer) > 512 || answerQuery(zone, answer) != nil {
			t.Errorf("got %x, want at most 512 bytes that are no query", answer)
		}
	})
}
