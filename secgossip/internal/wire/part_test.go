package wire

import "testing"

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
