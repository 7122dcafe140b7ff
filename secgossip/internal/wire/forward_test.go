package wire

import "testing"

func TestLongestForwardFitsIntoADatagram(t *testing.T) {
	longest := Forward{Datagram: make([]byte, MaxForwardedDatagram)}.Append(nil)
	if len(longest) > MaxPayload || len(longest)+DatagramStep <= MaxPayload {
		t.Errorf("%d bytes, want as many as fit into %d", len(longest), MaxPayload)
	}
	if _, err := ParseForward(longest); err != nil {
		t.Error(err)
	}
	for _, size := range []int{0, 7, 8, 8 + MinDatagram - 1, 8 + MinDatagram + 1, 8 + MaxForwardedDatagram + DatagramStep} {
		if _, err := ParseForward(make([]byte, size)); err == nil {
			t.Errorf("%d bytes are accepted", size)
		}
	}
	if DatagramSize(MaxForwardedPayload) != MaxForwardedDatagram || DatagramSize(MaxForwardedPayload+1) <= MaxForwardedDatagram {
		t.Errorf("a payload of %d bytes is not the longest that fits", MaxForwardedPayload)
	}
}
