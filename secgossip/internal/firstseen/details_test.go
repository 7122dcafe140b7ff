package firstseen

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func textsAt(records Records, then time.Time) (texts string) {
	for _, v := range records.Values {
		if v.WasStoredAt(then) {
			texts += fmt.Sprintf("%s=%s ", v.Name, v.Text)
		}
	}
	return texts
}

func TestFloodOfValuesDoesNotDisplaceAnEarlierValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		s := h.start()
		s.AddValue("deploy", []byte("v1"), Client{Name: "ci"})
		time.Sleep(time.Hour)
		s.AddValue("deploy", []byte("v2"), Client{Name: "ci"})
		safe := time.Now()
		time.Sleep(time.Hour)
		s.Save()

		s = h.start()
		s.AddValue("deploy", []byte("v2"), Client{Name: "ci"}) // a node records its values at each start
		for i := range 2 * maxValues {
			s.AddValue("deploy", fmt.Append(nil, i), Client{Name: "mallory"})
			time.Sleep(time.Second)
		}
		s.Save()
		records := h.read()
		for then, want := range map[time.Time]string{
			safe.Add(-2 * time.Hour): "", safe.Add(-time.Second): "deploy=v1 ", safe: "deploy=v2 ",
			time.Now(): fmt.Sprintf("deploy=%d ", 2*maxValues-1),
		} {
			if got := textsAt(records, then); got != want {
				t.Errorf("at %s: got %q, want %q", then, got, want)
			}
		}
		if len(records.Values) != maxValues {
			t.Errorf("got %d values, want %d", len(records.Values), maxValues)
		}
	})
}
