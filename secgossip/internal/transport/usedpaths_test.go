package transport

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPathsAreTrackedWhileTheyAreUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, p, other := new(Transport), new(session), new(session)
		want := func(when string, want int) {
			t.Helper()
			if got := len(node.usedPaths.pathsInUse(time.Now())); got != want {
				t.Errorf("%s: %d paths, want %d", when, got, want)
			}
		}
		want("before any packet", 0)
		for range 3 {
			node.markPathUsed(p)
		}
		want("after three packets to one peer", 1)
		time.Sleep(pathIdleTimeout)
		node.markPathUsed(other)
		want("a minute later, after one to another", 2)
		time.Sleep(time.Second)
		want("and a second later", 1)
		node.markPathUsed(p)
		want("when the first is used again", 2)
	})
}
