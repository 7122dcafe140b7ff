package wire

import (
	"bytes"
	"errors"
	"testing"
)

func testSummary() Summary {
	return Summary{
		FirstOrigin: [8]byte{1}, LastOrigin: [8]byte{9},
		Entries: []SummaryEntry{
			{Node: [8]byte{1}, RunID: 5, NextSequence: 1},
			{Node: [8]byte{1}, RunID: 6, NextSequence: 9, Bitmap: 0b1010},
			{Node: [8]byte{9}, RunID: 1, NextSequence: 1<<32 - 1, Bitmap: 1 << 63},
		},
	}
}

func TestInvalidSummaryIsRefused(t *testing.T) {
	for name, change := range map[string]func(*Summary){
		"next is zero":                func(t *Summary) { t.Entries[0].NextSequence = 0 },
		"next is there":               func(t *Summary) { t.Entries[0].Bitmap = 1 },
		"an origin twice":             func(t *Summary) { t.Entries[1].RunID = 5 },
		"out of order":                func(t *Summary) { t.Entries[0].RunID = 7 },
		"below the range":             func(t *Summary) { t.FirstOrigin = [8]byte{2} },
		"above the range":             func(t *Summary) { t.LastOrigin = [8]byte{8} },
		"range ends before it begins": func(t *Summary) { t.Entries = nil; t.LastOrigin = [8]byte{} },
	} {
		summary := testSummary()
		change(&summary)
		if _, err := summary.Append(nil); err == nil {
			t.Errorf("%s: appended", name)
		}
	}
	raw := must(t)(testSummary().Append(nil))
	for n := range len(raw) {
		if n >= 16 && (n-16)%SummaryEntrySize == 0 {
			continue // a valid summary with fewer entries
		}
		if _, err := ParseSummary(raw[:n]); err == nil {
			t.Errorf("cut to %d bytes: accepted", n)
		}
	}
	if _, err := ParseSummary(make([]byte, MaxPayload+1)); !errors.Is(err, ErrTooLarge) {
		t.Errorf("too long: got %v, want ErrTooLarge", err)
	}
}

// A summary on a stream may have MaxFullSummaryEntries entries, and a summary in a packet may not.
func TestFullSummaryHasItsOwnLimit(t *testing.T) {
	whole := Summary{LastOrigin: [8]byte{255, 255, 255, 255, 255, 255, 255, 255}}
	for i := range MaxFullSummaryEntries {
		origin := Origin{Node: [8]byte{byte(i >> 11), byte(i >> 3)}, RunID: uint32(i % 8)}
		whole.Entries = append(whole.Entries, SummaryEntry{Origin: origin, NextSequence: 1})
	}
	raw := must(t)(whole.AppendFull(nil))
	if got, err := ParseFullSummary(raw); err != nil || len(raw) != MaxSummaryBody || len(got.Entries) != MaxFullSummaryEntries {
		t.Errorf("the largest: %d bytes, %d entries, %v", len(raw), len(got.Entries), err)
	}
	if _, err := ParseFullSummary(append(raw, make([]byte, SummaryEntrySize)...)); !errors.Is(err, ErrTooLarge) {
		t.Errorf("an entry more: got %v, want ErrTooLarge", err)
	}
	whole.Entries = append(whole.Entries, SummaryEntry{Node: whole.LastOrigin, NextSequence: 1})
	if _, err := whole.AppendFull(nil); !errors.Is(err, ErrTooLarge) {
		t.Errorf("appending an entry more: got %v, want ErrTooLarge", err)
	}
	whole.Entries = whole.Entries[:MaxSummaryEntries+1]
	if _, err := whole.Append(nil); !errors.Is(err, ErrTooLarge) {
		t.Errorf("of two packets in one: got %v, want ErrTooLarge", err)
	}
}

func FuzzSummaryHasOneEncoding(f *testing.F) {
	f.Add(must(f)(testSummary().Append(nil)))
	f.Add(make([]byte, 16))
	f.Fuzz(func(t *testing.T, raw []byte) {
		summary, err := ParseSummary(raw)
		if err != nil {
			return
		}
		if whole, err := ParseFullSummary(raw); err != nil || len(whole.Entries) != len(summary.Entries) {
			t.Errorf("%x is a summary in a packet and none on a stream: %v", raw, err)
		}
		if again, err := summary.Append(nil); err != nil || !bytes.Equal(again, raw) {
			t.Errorf("%x was written back as %x, %v", raw, again, err)
		}
	})
}
