// Package home runs a cluster node inside your program. A program that only calls an agent needs
// package client instead.
//
// [Start] runs the node of a [Home], a folder with keys and certificates:
//
//	node, err := home.Start(ctx, "/etc/myapp/home", secgossip.Config{}, "203.0.113.7:7946")
//	defer node.Close()
//	members := node.Members()
//	event, err := node.Fire(rpcauth.EventRequest{Name: "deploy", Payload: []byte("v1.2.3")})
//
// To receive events, queries and member changes, set Observer in the Config to a [secgossip.Callbacks].
//
// Create the home from invitations, with [Enroll] or `secgossip --home /etc/myapp/home enroll`. Print the invitations
// on a keeper, a node that issues certificates. The second invitation is needed only to fire events:
//
//	secgossip invite myapp-1
//	secgossip invite client myapp --grant event:deploy
//
// Package secgossiptest creates homes and a cluster for tests. The methods of [Home] and [Node] are the single steps of
// Start. Use them if the keys need a passphrase.
package home
