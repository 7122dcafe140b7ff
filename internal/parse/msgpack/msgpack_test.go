package msgpack

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// encodeValue encodes a value with package codec.
func encodeValue(t testing.TB, value any) []byte {
	t.Helper()
	var raw []byte
	if err := codec.NewEncoderBytes(&raw, &codec.MsgpackHandle{WriteExt: true}).Encode(value); err != nil {
		t.Fatal(err)
	}
	return raw
}

func TestObjectIsReadToItsEndAndNoFurther(t *testing.T) {
	many := make(map[string][]int)
	for i := range 300 {
		many[strings.Repeat("x", i)] = make([]int, i*i%70)
	}
	for _, value := range []any{
		nil, true, false, 0, 1, -1, -33, 127, 128, 255, 256, -129, 1 << 15, -1 << 15, 1 << 20, -1 << 20, math.MaxInt64, math.MinInt64, uint64(math.MaxUint64),
		float32(0.5), 0.5, "", "text", strings.Repeat("x", 40), strings.Repeat("x", 300), strings.Repeat("x", 70_000),
		[]byte{}, []byte("bytes"), make([]byte, 300), make([]byte, 70_000),
		[]string{}, []string{"a", "b"}, make([]string, 20), make([]string, 70_000), map[string]any{"a": []any{1, map[string]string{"b": "c"}}}, many,
	} {
		raw := encodeValue(t, value)
		in := bufio.NewReader(io.MultiReader(iotest.OneByteReader(bytes.NewReader(raw)), iotest.ErrReader(errors.New("read too far"))))
		got, err := Append([]byte("before"), in, len(raw))
		if err != nil || !bytes.Equal(got, append([]byte("before"), raw...)) {
			t.Errorf("%.40v: got %.40x and %v, want %.40x", value, got, err, raw)
		}
		if _, err := Append(nil, bufio.NewReader(bytes.NewReader(raw)), len(raw)-1); !errors.Is(err, ErrTooLong) {
			t.Errorf("%.40v: a byte less: got %v", value, err)
		}
		for n := range min(len(raw), 100) {
			if _, err := Append(nil, bufio.NewReader(bytes.NewReader(raw[:n])), len(raw)); err != io.ErrUnexpectedEOF {
				t.Errorf("%.40v: %d of its bytes: got %v", value, n, err)
			}
		}
	}
	for _, extension := range []string{"\xc1", "\xc7\x01\x01x", "\xc9\xff\xff\xff\xff\xff", "\xd4\x01x", "\xd6\xff\x00\x00\x00\x00"} {
		if _, err := Append(nil, bufio.NewReader(strings.NewReader(extension)), 1<<20); !errors.Is(err, ErrMalformed) {
			t.Errorf("%x: got %v", extension, err)
		}
	}
}

// Package codec must decode the result of Append as one object without trailing bytes.
func FuzzWhatIsAppendedIsOneObject(f *testing.F) {
	f.Add(encodeValue(f, map[string]any{"a": []any{1, 2.5, nil, "b", []byte("c")}}))
	f.Add([]byte("\xdf\xff\xff\xff\xff"))
	f.Add([]byte("\xdd\x00\x00\x00\x02\xc0\xc0\xc0"))
	f.Fuzz(func(t *testing.T, input []byte) {
		const most = 4 << 10
		raw, err := Append(nil, bufio.NewReader(bytes.NewReader(input)), most)
		if err != nil {
			return
		}
		if len(raw) > most || !bytes.HasPrefix(input, raw) {
			t.Fatalf("got %x of %x", raw, input)
		}
		decoder := codec.NewDecoderBytes(raw, &codec.MsgpackHandle{WriteExt: true})
		var skipped struct{ None int }
		if err := decoder.Decode(&skipped); err == nil && decoder.NumBytesRead() != len(raw) {
			t.Errorf("%x has %d bytes for codec", raw, decoder.NumBytesRead())
		}
	})
}

func TestOversizedLengthIsRefusedBeforeReading(t *testing.T) {
	for what, claim := range map[string]string{"bytes": "\xc6\x00\x00\xff\xff", "a list": "\xdd\x00\x00\xff\xff", "pairs": "\xdf\x00\x00\xff\xff"} {
		if _, err := Append(nil, bufio.NewReader(strings.NewReader(claim)), 100); !errors.Is(err, ErrTooLong) {
			t.Errorf("%s: got %v, want %v", what, err, ErrTooLong)
		}
	}
}
