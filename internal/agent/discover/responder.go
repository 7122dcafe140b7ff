package discover

import (
	"errors"
	"net"
	"slices"
	"sync"

	"github.com/hashicorp/mdns"
	"github.com/miekg/dns"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

// The groups, the port and the largest message of multicast DNS (RFC 6762, sections 3 and 17).
const (
	mdnsGroupV4  = "224.0.0.251"
	mdnsGroupV6  = "ff02::fb"
	mdnsPort     = 5353
	maxQuerySize = 9000
)

// responder answers multicast DNS queries from the records of a zone.
//
// Threat N22: the socket of a group also receives unicast packets from any network, which mdns.Server would answer.
// Routers do not forward packets to these groups, so the destination of a packet proves a local sender.
type responder struct {
	zone       mdns.Zone
	iface      *net.Interface // if nil, any interface
	conns      []*net.UDPConn
	goroutines sync.WaitGroup
}

// startResponder joins the groups of IPv4 and IPv6. It returns an error only if it can join neither.
func startResponder(zone mdns.Zone, iface *net.Interface) (*responder, error) {
	r := &responder{zone: zone, iface: iface}
	err := errors.Join(r.joinGroup("udp4", mdnsGroupV4), r.joinGroup("udp6", mdnsGroupV6))
	if len(r.conns) == 0 {
		return nil, err
	}
	return r, nil
}

func (r *responder) joinGroup(network, address string) error {
	group := net.ParseIP(address)
	conn, err := net.ListenMulticastUDP(network, r.iface, &net.UDPAddr{IP: group, Port: mdnsPort})
	if err != nil {
		return err
	}
	if group.To4() != nil {
		err = ipv4.NewPacketConn(conn).SetControlMessage(ipv4.FlagDst|ipv4.FlagInterface, true)
	} else {
		err = ipv6.NewPacketConn(conn).SetControlMessage(ipv6.FlagDst|ipv6.FlagInterface, true)
	}
	if err != nil {
		conn.Close()
		return err
	}
	r.conns = append(r.conns, conn)
	r.goroutines.Go(func() { r.serveGroup(conn, group) })
	return nil
}

// closeSockets closes the sockets, and waits for their goroutines.
func (r *responder) closeSockets() (err error) {
	for _, conn := range r.conns {
		err = errors.Join(err, conn.Close())
	}
	r.goroutines.Wait()
	return err
}

// serveGroup answers the queries to a group until conn is closed.
func (r *responder) serveGroup(conn *net.UDPConn, group net.IP) {
	const maxControlSize = 256 // fits the destination and the interface
	packet, control := make([]byte, maxQuerySize), make([]byte, maxControlSize)
	for {
		size, controlSize, _, source, err := conn.ReadMsgUDPAddrPort(packet, control)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil || !r.isForGroup(control[:controlSize], group) {
			continue
		}
		if answer := answerQuery(r.zone, packet[:size]); answer != nil {
			_, _ = conn.WriteToUDPAddrPort(answer, source) // the sender repeats its query
		}
	}
}

// isForGroup reports whether the control message of a packet names the group and the responder's interface.
func (r *responder) isForGroup(control []byte, group net.IP) bool {
	matches := func(destination net.IP, index int) bool {
		return destination.Equal(group) && (r.iface == nil || index == r.iface.Index)
	}
	if group.To4() != nil {
		var m ipv4.ControlMessage
		return m.Parse(control) == nil && matches(m.Dst, m.IfIndex)
	}
	var m ipv6.ControlMessage
	return m.Parse(control) == nil && matches(m.Dst, m.IfIndex)
}

// answerQuery returns the answer to a query, or nil. The answer has each record once, so repeated questions do not
// enlarge it.
func answerQuery(zone mdns.Zone, packet []byte) []byte {
	var query dns.Msg
	if query.Unpack(packet) != nil || query.Response || query.Opcode != dns.OpcodeQuery || query.Rcode != 0 {
		return nil
	}
	answer := dns.Msg{Id: query.Id, Response: true, Authoritative: true, Compress: true}
	for _, question := range query.Question {
		for _, record := range zone.Records(question) {
			isSame := func(other dns.RR) bool { return dns.IsDuplicate(record, other) }
			if !slices.ContainsFunc(answer.Answer, isSame) {
				answer.Answer = append(answer.Answer, record)
			}
		}
	}
	raw, err := answer.Pack()
	if err != nil || len(answer.Answer) == 0 {
		return nil
	}
	return raw
}
