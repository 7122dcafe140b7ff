// Package secgossip provides cluster membership, failure detection, events and queries on a hostile network.
//
// A [Node] is one member of a cluster. Most programs start it with package home, which loads its keys:
//
//	node, err := home.Start(ctx, "/etc/myapp/home", secgossip.Config{
//		Tags: map[string]string{"role": "worker"},
//		Observer: secgossip.Callbacks{
//			OnEvent: func(e secgossip.Event) { fmt.Println(e.Name, string(e.Payload)) },
//			OnQuery: func(q secgossip.Query) { q.Respond([]byte("0.42")) },
//		},
//	}, "203.0.113.7:7946")
//	defer node.Close()
//	members := node.Members()
//	event, err := node.Fire(rpcauth.EventRequest{Name: "deploy"})
//
// Most programs need only [Config], [Callbacks], [Member], [Event], [Query] and the methods that [Node] lists. The
// other names serve the agent. Package secgossiptest starts a cluster in a test. Package client calls a running agent
// and needs no node.
//
// # How a node works
//
// A node authenticates its peers, tracks which are alive, and spreads the events and queries that clients have signed
// (package rpcauth). Packets are encrypted with AES-256-GCM under pairwise keys. These keys derive from an epoch, a
// cluster secret that keepers replace regularly. A keeper is a node that may issue and revoke identities.
//
// Failure detection uses an unmodified hashicorp/memberlist on top of this package's encrypted transport. The
// node checks each report about another member before memberlist receives it. These checks read memberlist's private
// packet format, so keep memberlist at the version in this module's go.mod. `go get -u` may raise that version.
package secgossip
