package wire

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

func largestValue() Value {
	end, name := time.Unix(maxUnixSeconds, 0), strings.Repeat("n", MaxName)
	return Value{
		Name: strings.Repeat("v", MaxEventName), Text: bytes.Repeat([]byte("x"), MaxValueText), Number: uint64(end.UnixMilli()),
		Time: end, Client: name, TokenBegin: end, Keeper: name, IssuedAt: end,
	}
}

func TestLargestValueFits(t *testing.T) {
	raw := must(t)(SignValue(testKey(1), testCluster, largestValue()))
	if _, err := ParseValue(raw); err != nil {
		t.Errorf("a value of %d bytes: got %v, want at most %d bytes", len(raw), err, MaxValue)
	}
}
