package wire

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// A Probe asks a member to test each endpoint in the sender's record, and to report its routes to some other
// nodes. It is the payload of a PacketProbe. Protocol 6.
type Probe struct {
	Token    [8]byte   // random value that the echoes and the report must repeat
	Subjects [][8]byte // OriginHint of each node whose route is requested
}

var errProbe = errors.New("probe: wrong length")

// Append appends the payload of a PacketProbe to dst.
func (p Probe) Append(dst []byte) []byte {
	dst = append(dst, p.Token[:]...)
	for _, hint := range p.Subjects {
		dst = append(dst, hint[:]...)
	}
	return dst
}

// ParseProbe reads the payload of a PacketProbe.
func ParseProbe(payload []byte) (Probe, error) {
	if len(payload) < 8 || len(payload)%8 != 0 || len(payload) > 8*(1+MaxProbeSubjects) {
		return Probe{}, errProbe
	}
	p := Probe{Token: [8]byte(payload)}
	for hint := range slices.Chunk(payload[8:], 8) {
		p.Subjects = append(p.Subjects, [8]byte(hint))
	}
	return p, nil
}

// An Echo is a test datagram to one endpoint of the node that has sent a Probe. It is the payload of a
// PacketEcho. Protocol 6.
type Echo struct {
	Token      [8]byte
	Endpoint   uint8 // index of the endpoint in the receiver's record
	IsFullSize bool  // padded to the maximum payload size
}

// Append appends the payload of a PacketEcho to dst.
func (e Echo) Append(dst []byte) []byte {
	dst = append(append(dst, e.Token[:]...), e.Endpoint)
	if e.IsFullSize {
		dst = append(dst, make([]byte, ChallengeSize-9)...)
	}
	return dst
}

// ParseEcho reads the payload of a PacketEcho.
func ParseEcho(payload []byte) (Echo, error) {
	if len(payload) != 9 && len(payload) != ChallengeSize || payload[8] >= MaxEndpoints {
		return Echo{}, errors.New("echo: wrong length, or no such endpoint")
	}
	if !isAllZero(payload[9:]) {
		return Echo{}, errors.New("echo: padding is not zero")
	}
	return Echo{Token: [8]byte(payload), Endpoint: payload[8], IsFullSize: len(payload) > 9}, nil
}

// DialResult is the result of a test dial to one endpoint.
type DialResult uint8

// The results of a test dial.
const (
	NotDialled    DialResult = iota // not tested: unsupported address family, or an address of the tester
	DialSucceeded                   // the expected node answered
	DialRefused                     // the connection was refused
	DialTimedOut                    // no answer, or the host is unreachable
	DialWrongPeer                   // another node or program answered
)

// Route is the means by which a member's packets reach another member.
type Route uint8

// The routes. RouteNone means that neither UDP nor TCP works.
const (
	RouteUnknown Route = iota
	RouteUDP
	RouteTCP // TCP fallback, because UDP is blocked
	RouteNone
	RouteForwarded // through other members; never sent in a Report
)

// A Report answers a Probe. It is the payload of a PacketReport. Protocol 6.
type Report struct {
	Token       [8]byte
	SourceAddr  netip.AddrPort // source address of the prober's datagrams; invalid if none arrived
	DialResults []DialResult   // one result for each endpoint in the prober's record, in order
	Routes      []Route        // one route for each of Probe.Subjects, in order
}

// Append appends the payload of a PacketReport to dst.
func (r Report) Append(dst []byte) []byte {
	dst = append(dst, r.Token[:]...)
	var from []byte
	if r.SourceAddr.IsValid() {
		from = appendEndpoint(nil, r.SourceAddr)
	}
	dst = append(append(dst, byte(len(from))), from...)
	dst = append(dst, byte(len(r.DialResults)))
	for _, outcome := range r.DialResults {
		dst = append(dst, byte(outcome))
	}
	for _, way := range r.Routes {
		dst = append(dst, byte(way))
	}
	return dst
}

// ParseReport reads the payload of a PacketReport.
func ParseReport(payload []byte) (Report, error) {
	var r Report
	if len(payload) < 10 {
		return r, errors.New("report: truncated")
	}
	r.Token = [8]byte(payload)
	size, rest := int(payload[8]), payload[9:]
	if size > 0 {
		if len(rest) <= size {
			return Report{}, errors.New("report: truncated")
		}
		var err error
		if r.SourceAddr, err = parseEndpoint(rest[:size]); err != nil {
			return Report{}, fmt.Errorf("report: %w", err)
		}
		rest = rest[size:]
	}
	count, rest := int(rest[0]), rest[1:]
	if count > MaxEndpoints || len(rest) < count || len(rest)-count > MaxProbeSubjects {
		return Report{}, errors.New("report: wrong length")
	}
	for i, b := range rest {
		if i < count && DialResult(b) <= DialWrongPeer {
			r.DialResults = append(r.DialResults, DialResult(b))
		} else if i >= count && Route(b) <= RouteNone {
			r.Routes = append(r.Routes, Route(b))
		} else {
			return Report{}, fmt.Errorf("report: unknown outcome %d", b)
		}
	}
	return r, nil
}
