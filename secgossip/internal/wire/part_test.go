package wire

import (
	"encoding/binary"
	"math"
	"testing"
)

func TestPartsRequestStaysWithinTheLargestPayload(t *testing.T) {
	last := uint16(MaxParts - 1)
	for _, test := range []struct {
		ask PartsRequest
		ok  bool
	}{
		{PartsRequest{FirstPart: 0, Bitmap: 1}, true}, {PartsRequest{FirstPart: last, Bitmap: 1}, true}, {PartsRequest{FirstPart: last - 15, Bitmap: 0xffff}, true},
		{PartsRequest{FirstPart: last, Bitmap: 2}, false}, {PartsRequest{FirstPart: last - 14, Bitmap: 0xffff}, false}, {PartsRequest{FirstPart: 0xffff, Bitmap: 1}, false}, {PartsRequest{}, false},
	} {
		if got, err := ParsePartsRequest(test.ask.Append(nil)); (err == nil) != test.ok || test.ok && got != test.ask {
			t.Errorf("%+v: got %+v, %v, want accepted: %t", test.ask, got, err, test.ok)
		}
	}
	if whole := (Part{Content: make([]byte, PartSize)}).Append(nil); len(whole) > MaxForwardedPayload {
		t.Errorf("a part of %d bytes cannot go by way of another member", len(whole))
	}
}

// The largest sizes are negative in an int of 32 bits. `make platforms` runs this test with such an int.
func TestOfferStaysWithinTheLargestReply(t *testing.T) {
	for size, isValid := range map[uint32]bool{
		0: false, 1: true, MaxReplyRaw: true, MaxReplyRaw + 1: false, 1 << 31: false, math.MaxUint32: false,
	} {
		if _, err := ParseOffer(binary.BigEndian.AppendUint32(make([]byte, 32), size)); (err == nil) != isValid {
			t.Errorf("%d bytes: got %v, want accepted: %t", size, err, isValid)
		}
	}
}
