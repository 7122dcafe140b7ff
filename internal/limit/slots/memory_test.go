package slots

import "testing"

func TestMemoryIsBoundedAndKeepsUsedKeys(t *testing.T) {
	m := GenerationalCache[int, string]{Limit: 4}
	for i := range 1000 {
		m.Put(i, "x")
		if got := len(m.currentEntries) + len(m.previousEntries); got > 8 {
			t.Fatalf("%d entries after %d, want at most 8", got, i)
		}
	}
	if _, ok := m.Get(999); !ok {
		t.Error("the last one is forgotten")
	}
	if _, ok := m.Get(0); ok {
		t.Error("the first one is remembered")
	}
	for i := range 1000 { // a key that is read regularly stays
		m.Put(2000+i, "x")
		if _, ok := m.Get(999); !ok {
			t.Fatalf("forgotten after %d others though asked for each time", i)
		}
	}
	m.Remove(999)
	if _, ok := m.Get(999); ok {
		t.Error("removed and still there")
	}
}

func TestAgeRemovesUnusedKeys(t *testing.T) {
	m := GenerationalCache[int, string]{Limit: 4}
	for _, key := range []int{1, 2, 3} {
		m.Put(key, "x")
	}
	m.RotateGenerations()
	m.Put(4, "x")
	if _, ok := m.Get(1); !ok {
		t.Error("forgotten at once")
	}
	for range 3 {
		if _, ok := m.Get(2); !ok {
			t.Error("forgotten though asked for each time")
		}
		m.RotateGenerations()
	}
	if _, ok := m.Get(3); ok {
		t.Error("remembered though nobody has asked for it")
	}
}
