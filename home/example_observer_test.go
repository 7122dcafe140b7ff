package home_test

import (
	"crypto/ed25519"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/home"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// observer implements secgossip.Observer. It forwards queries to a channel, because it is created before the
// node that answers them.
type observer struct{ queries chan secgossip.Query }

func (observer) MemberEvent(kind string, m secgossip.Member) { fmt.Println(kind, m.Name) }
func (observer) EpochEvent(secgossip.EpochEvent)             {}
func (observer) UserEvent(e secgossip.Event)                 { fmt.Println(e.Name, string(e.Payload)) }
func (o observer) Query(q secgossip.Query)                   { o.queries <- q }

// answer answers each query until the channel is closed.
func answer(node *secgossip.Node, queries <-chan secgossip.Query) {
	for q := range queries {
		if err := node.Answer(q.ID, []byte("0.42")); err != nil {
			fmt.Println(q.Name, err)
		}
	}
}

// fire signs an event as the client in the home dir, and broadcasts it through node.
func fire(node *secgossip.Node, dir, name string) error {
	client, err := home.Home(dir).LoadClient()
	if err != nil {
		return err
	}
	defer client.Key.Destroy()
	token, err := rpcauth.ParseTokenText(client.Token)
	if err != nil {
		return err
	}
	now := time.Now()
	event, err := rpcauth.SignEvent(client.Key, token, rpcauth.EventRequest{
		Cluster: client.Trust.Cluster(), Name: name, LTime: rpcauth.LamportTime(now, node.EventTime()),
	}, now)
	if err != nil {
		return err
	}
	_, err = node.Fire(event, client.Key.Public().(ed25519.PublicKey))
	return err
}

// This example runs a node that answers queries and fires an event.
func Example_observer() {
	obs := observer{make(chan secgossip.Query, 16)}
	defer close(obs.queries) // runs after the node is closed
	node, err := secgossip.New(secgossip.Config{
		Observer: obs, // set the other fields as in the package example
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer node.Close()
	go answer(node, obs.queries)
	fmt.Println(fire(node, "/etc/deployer", "deploy"))
}
