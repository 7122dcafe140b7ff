package sandbox

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSpecSurvivesItsEncoding(t *testing.T) {
	want := spec{
		Argv: []string{"", "a\x00b"}, PrivatePaths: []string{"/not UTF-8: \xff"}, UID: 1 << 30, Groups: []int{0, -1}, FilterCalls: true,
		Permissions: permissions{Network: true, Memory: 1<<64 - 1}, Namespaces: map[string]string{"pid": "1", "net": "2"}, CountOwn: true,
	}
	data := encodeValue(want)
	var got spec
	if err := decodeValue(data, &got); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for length := range data {
		if err := decodeValue(data[:length], new(spec)); err != errEncoding {
			t.Errorf("%d of %d bytes: got %v, want %v", length, len(data), err, errEncoding)
		}
	}
	if err := decodeValue(append(data, 0), new(spec)); err != errEncoding {
		t.Errorf("an extra byte: got %v, want %v", err, errEncoding)
	}
}

func FuzzExitReport(f *testing.F) {
	f.Add([]byte("\x80\x02\x01\x05sleep\x00\x01"))
	f.Add([]byte("\x00\xff\xff\xff\xff\xff\xff\xff\xff\x7f"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var first, second exitReport
		if decodeValue(data, &first) != nil {
			return
		}
		if err := decodeValue(encodeValue(first), &second); err != nil || !cmp.Equal(first, second) {
			t.Errorf("got %+v (%v), want %+v", second, err, first)
		}
	})
}
