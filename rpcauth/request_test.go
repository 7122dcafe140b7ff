package rpcauth

import (
	"strings"
	"testing"
	"time"
)

func TestRequestOfAClientWithAWrongClockNamesTheClock(t *testing.T) {
	c := newCluster(t, "prod")
	now := start.Add(2 * time.Hour)
	for offset, want := range map[time.Duration]string{-time.Hour: "1h0m0s behind", time.Hour: "1h0m0s ahead"} {
		request := EventRequest{Cluster: c.trust.Cluster(), Name: "a"}
		raw, err := SignEvent(testKey("ops"), c.token(t, "ops", "admin"), request, now.Add(offset))
		if err != nil {
			t.Fatal(err)
		}
		_, err = NewVerifier(c.trust).VerifyEvent(raw, now)
		want = "clock of the client is " + want
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
