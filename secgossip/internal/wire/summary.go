package wire

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
)

// A Summary is a version vector that lists which events its sender has from each origin. It covers the
// origins whose key hints lie between FirstOrigin and LastOrigin. If such an origin has no entry, the sender has none
// of its events. Protocol 5.8.
type Summary struct {
	FirstOrigin, LastOrigin [8]byte
	Entries                 []SummaryEntry // sorted by origin; at most MaxSummaryEntries in a packet
}

// A SummaryEntry lists the sequences that the sender has from one origin.
type SummaryEntry struct {
	Origin
	NextSequence uint32 // lowest sequence that the sender lacks; never 0
	Bitmap       uint64 // bit i is set if the sender has NextSequence+i; bit 0 is never set
}

// Has reports whether the sender has this sequence.
func (e SummaryEntry) Has(sequence uint32) bool {
	return sequence < e.NextSequence || sequence-e.NextSequence < 64 && e.Bitmap>>(sequence-e.NextSequence)&1 == 1
}

// CompareOrigins compares two origins in the order of summary entries: by key hint, then by run ID.
func CompareOrigins(a, b Origin) int {
	return cmp.Or(bytes.Compare(a.Node[:], b.Node[:]), cmp.Compare(a.RunID, b.RunID))
}

// Append appends the payload of a PacketSummary or PacketSummaryReply to dst.
func (s Summary) Append(dst []byte) ([]byte, error) { return s.append(dst, MaxSummaryEntries) }

// AppendFull appends the body of a FrameSummary to dst.
func (s Summary) AppendFull(dst []byte) ([]byte, error) { return s.append(dst, MaxFullSummaryEntries) }

func (s Summary) append(dst []byte, limit int) ([]byte, error) {
	if err := s.checkFields(limit); err != nil {
		return dst, fmt.Errorf("event summary: %w", err)
	}
	dst = append(append(dst, s.FirstOrigin[:]...), s.LastOrigin[:]...)
	for _, e := range s.Entries {
		dst = append(dst, e.Node[:]...)
		dst = binary.BigEndian.AppendUint32(dst, e.RunID)
		dst = binary.BigEndian.AppendUint32(dst, e.NextSequence)
		dst = binary.BigEndian.AppendUint64(dst, e.Bitmap)
	}
	return dst, nil
}

// ParseSummary reads the payload of a PacketSummary or PacketSummaryReply.
func ParseSummary(raw []byte) (Summary, error) { return parseSummary(raw, MaxSummaryEntries) }

// ParseFullSummary reads the body of a FrameSummary.
func ParseFullSummary(raw []byte) (Summary, error) { return parseSummary(raw, MaxFullSummaryEntries) }

func parseSummary(raw []byte, limit int) (Summary, error) {
	if len(raw) > 16+limit*SummaryEntrySize {
		return Summary{}, fmt.Errorf("event summary: %w", ErrTooLarge)
	}
	if len(raw) < 16 || (len(raw)-16)%SummaryEntrySize != 0 {
		return Summary{}, fmt.Errorf("event summary: %d bytes", len(raw))
	}
	t := Summary{FirstOrigin: [8]byte(raw[:8]), LastOrigin: [8]byte(raw[8:16])}
	for rest := raw[16:]; len(rest) > 0; rest = rest[SummaryEntrySize:] {
		t.Entries = append(t.Entries, SummaryEntry{
			Node: [8]byte(rest[:8]), RunID: binary.BigEndian.Uint32(rest[8:]),
			NextSequence: binary.BigEndian.Uint32(rest[12:]),
			Bitmap:       binary.BigEndian.Uint64(rest[16:]),
		})
	}
	if err := t.checkFields(limit); err != nil {
		return Summary{}, fmt.Errorf("event summary: %w", err)
	}
	return t, nil
}

func (s Summary) checkFields(limit int) error {
	if bytes.Compare(s.FirstOrigin[:], s.LastOrigin[:]) > 0 {
		return errors.New("range ends before it begins")
	}
	if len(s.Entries) > limit {
		return fmt.Errorf("%d entries: %w", len(s.Entries), ErrTooLarge)
	}
	for i, e := range s.Entries {
		switch {
		case e.NextSequence == 0 || e.Bitmap&1 != 0:
			return errors.New("next sequence is zero or marked as present")
		case bytes.Compare(e.Node[:], s.FirstOrigin[:]) < 0 || bytes.Compare(e.Node[:], s.LastOrigin[:]) > 0:
			return errors.New("origin out of range")
		case i > 0 && CompareOrigins(s.Entries[i-1].Origin, e.Origin) >= 0:
			return errors.New("origins out of order")
		}
	}
	return nil
}
