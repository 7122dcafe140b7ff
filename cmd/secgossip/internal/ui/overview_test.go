package ui

import (
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
)

// This file holds the steps of TestPageWorksInABrowser for a cluster without releases.

func showHostsKeyAndEvents(c *console) {
	now := time.Now()
	view := View{
		Cluster: "new", Node: "a", SeenAt: now,
		Hosts: []Host{
			{Name: "a", Status: "alive", Detail: "alive", IsExpected: true},
			{Name: "b", Status: "alive", Detail: "alive", IsExpected: true, RTT: new(0.012)},
			{Name: "c", Status: "failed", Detail: "failed", IsExpected: true},
		},
		Problems:    []Problem{{What: "no answer from c"}},
		Key:         Key{Epoch: 7, CreatedAt: now.Add(-3 * time.Hour), HostCount: 3, UnconfirmedNodes: []string{"c"}},
		Authorities: []Authority{{Name: "d", Class: "issuer", IsEvicted: true}},
	}
	c.load(view, 1280)
	c.awaitText(".members tbody", "cfailed–aalivethe agent's hostbalive12.0 ms")
	c.awaitText(".key", "Created3 h agoUsed by2 of 3 hosts")
	c.awaitText(".recent", "No events")

	// The agent has not learned of this failure yet.
	view.Cluster, view.Changes = "used", []cluster.Change{{
		ID: "1", Kind: cluster.KindEvent, Name: "greet", Client: "dana", Time: now,
		State: "failed", Result: "failed on b", IsNew: true,
	}}
	view.Problems = nil
	c.load(view, 1280)
	c.awaitText(".recent", "greetby dana")
	c.awaitText(".recent", "Failed on b.")
	c.awaitText("h1", "greet: failed on b")
	c.awaitCount(".releases", 0)
	c.openTab("Cluster")
	c.awaitText(".certificates", "dkeeperEvicted")
}

func nameMissingGrants(c *console) {
	c.load(View{
		Cluster: "hidden", SeenAt: time.Now(),
		HostsNote: "needs members:read", Key: Key{Note: "needs keys:read"}, ChangesNote: "needs monitor",
		ValuesNote: "values need monitor",
	}, 1280)
	c.awaitText("h1", "Cluster health is unknown")
	c.awaitText(".members", "members:read")
	c.awaitText(".key", "keys:read")
	c.awaitText(".recent", "monitor")
	c.awaitText(".releases", "Values need monitor")
}
