package pki

import (
	"testing"
	"time"
)

// A ban has no time, but the trust list has already ended the key of the banned keeper.
func TestBanOfAStolenKeeperKeepsTheTimeOfListedNodes(t *testing.T) {
	f := newEndedFixture(t, "trust list")
	f.names["web-1"] = testNow.Add(time.Millisecond) // a former host with this name
	again := f.forge(testNow.Add(time.Second))
	f.wantMember("before the ban", again, true)
	f.names["keeper-1"] = time.Unix(maxTime, 0)
	f.wantMember("after the ban", again, true)
	f.names["web-1"] = evictedAt
	f.wantMember("with a time after its eviction", f.forge(forgedAt), false)
}
