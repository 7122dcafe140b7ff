package persist

import (
	"testing"

	"github.com/secgossip/secgossip/internal/cose"
)

func TestMissedEventOfAnEarlierReleaseParses(t *testing.T) {
	raw, err := cose.Marshal(struct {
		Name     string     `cbor:"1,keyasint"`
		Count    uint64     `cbor:"4,keyasint"`
		IssuedAt int64      `cbor:"5,keyasint"`
		NotedAt  int64      `cbor:"6,keyasint"`
		IDs      [][16]byte `cbor:"8,keyasint"`
	}{"deploy", 2, 1_800_000_000, 1_800_000_300, [][16]byte{{1}, {2}}})
	if err != nil {
		t.Fatal(err)
	}
	var got MissedEvent
	if err := cose.Unmarshal(raw, &got); err != nil || got.Name != "deploy" || got.Count != 2 {
		t.Errorf("got %+v (%v), want two events with the name deploy", got, err)
	}
}
