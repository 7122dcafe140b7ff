package main

import (
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

func TestFirstStepChecksTheLinesThatItShows(t *testing.T) {
	nodes := []*lab.Node{{Name: "web-1", Gossip: "127.0.0.1:1"}}
	for table, isTrue := range map[string]bool{
		"web-1  127.0.0.1:1  alive\r\n": true, "web-1  127.0.0.1:1  failed\n": false, "": false,
	} {
		if err := checkAllAlive(table, nodes); (err == nil) != isTrue {
			t.Errorf("%q: got %v, want success: %t", table, err, isTrue)
		}
	}
}
