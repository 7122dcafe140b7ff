package wire

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// A Probe asks a member whether it reaches the sender, at each endpoint of the sender's record,
// and how it reaches some others. It is the payload of a PacketProbe. Protocol 6.
type Probe struct {
	Token    [8]byte   // chosen by the asker, who takes no other answer
	Subjects [][8]byte // the others, by the hints of their keys: see OriginHint
}

var errProbe = errors.New("probe: wrong length")

// Append appends the payload to dst.
func (p Probe) Append(dst []byte) []byte {
	dst = append(dst, p.Token[:]...)
	for _, hint := range p.Subjects {
		dst = append(dst, hint[:]...)
	}
	return dst
}

// ParseProbe reads the payload.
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

// An Echo is sent to one endpoint of the node that has sent a Probe. That it arrives is all
// that it says. It is the payload of a PacketEcho. Protocol 6.
type Echo struct {
	Token      [8]byte
	Endpoint   uint8 // its number in the record
	IsFullSize bool  // it is as long as a payload can be
}

// Append appends the payload to dst.
func (e Echo) Append(dst []byte) []byte {
	dst = append(append(dst, e.Token[:]...), e.Endpoint)
	if e.IsFullSize {
		dst = append(dst, make([]byte, ChallengeSize-9)...)
	}
	return dst
}

// ParseEcho reads the payload.
func ParseEcho(payload []byte) (Echo, error) {
	if len(payload) != 9 && len(payload) != ChallengeSize || payload[8] >= MaxEndpoints {
		return Echo{}, errors.New("echo: wrong length, or no such endpoint")
	}
	var padding byte
	for _, b := range payload[9:] {
		padding |= b
	}
	if padding != 0 {
		return Echo{}, errors.New("echo: not filled up with zeros")
	}
	return Echo{Token: [8]byte(payload), Endpoint: payload[8], IsFullSize: len(payload) > 9}, nil
}

// DialResult is what came of a stream to one endpoint.
type DialResult uint8

// The outcomes.
const (
	NotDialled    DialResult = iota // no way from there: another family, or an address of its own
	DialSucceeded                   // the asker answered
	DialRefused                     // nobody listens there
	DialTimedOut                    // nothing came back
	DialWrongPeer                   // somebody else answered
)

// Route is how a member reaches another.
type Route uint8

// The ways.
const (
	RouteUnknown Route = iota
	RouteUDP
	RouteTCP // UDP is blocked
	RouteNone
	RouteForwarded // by way of others; no report says so
)

// A Report answers a Probe. It is the payload of a PacketReport. Protocol 6.
type Report struct {
	Token       [8]byte
	From        netip.AddrPort // where the probe came from, as a datagram; invalid if none did
	DialResults []DialResult   // of each endpoint in the record, in its order
	Routes      []Route        // to each node that the probe is about, in its order
}

// Append appends the payload to dst.
func (r Report) Append(dst []byte) []byte {
	dst = append(dst, r.Token[:]...)
	var from []byte
	if r.From.IsValid() {
		from = appendEndpoint(nil, r.From)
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

// ParseReport reads the payload.
func ParseReport(payload []byte) (Report, error) {
	var r Report
	if len(payload) < 10 {
		return r, errors.New("report: cut short")
	}
	r.Token = [8]byte(payload)
	size, rest := int(payload[8]), payload[9:]
	if size > 0 {
		if len(rest) <= size {
			return Report{}, errors.New("report: cut short")
		}
		var err error
		if r.From, err = parseEndpoint(rest[:size]); err != nil {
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
