package client_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/rpcauth"
)

// Fire an event, print the result of each host, and check that the event has succeeded.
func ExampleClient_Wait() {
	ctx := context.Background()
	agent, err := client.Open(os.Getenv("SECGOSSIP_HOME"), "")
	if err != nil {
		log.Fatal(err)
	}
	defer agent.Close()
	event, err := agent.Fire(ctx, rpcauth.EventRequest{Name: "deploy", Payload: []byte("v1.2.3")})
	if err != nil {
		log.Fatal(err)
	}
	hosts, err := agent.Wait(ctx, event)
	if err != nil {
		log.Fatal(err)
	}
	for _, host := range hosts {
		fmt.Println(host.Node, host.State)
	}
	if err := client.CheckResults(hosts); err != nil {
		fmt.Println("not deployed:", err)
		return
	}
	fmt.Println("deployed")
}

// Print each deploy event, also across restarts of the agent. This example ends after the payload "v2".
func ExampleClient_WatchEvents() {
	agent, err := client.Open(os.Getenv("SECGOSSIP_HOME"), "")
	if err != nil {
		log.Fatal(err)
	}
	defer agent.Close()
	for record, err := range agent.WatchEvents(context.Background(), "user:deploy") {
		if err != nil {
			log.Print(err) // events may be missing; the loop reconnects
			continue
		}
		event := record.GetUser()
		fmt.Printf("%s %q\n", event.GetName(), event.GetPayload())
		if string(event.GetPayload()) == "v2" {
			return
		}
	}
}

// Follow the live members, also across restarts of the agent. This example ends when db-1 is alive.
func ExampleClient_WatchMembers() {
	agent, err := client.Open(os.Getenv("SECGOSSIP_HOME"), "")
	if err != nil {
		log.Fatal(err)
	}
	defer agent.Close()
	for members, err := range agent.WatchMembers(context.Background(), client.MemberFilter{Status: "alive"}) {
		if err != nil {
			log.Print(err) // the loop reconnects
		}
		for _, m := range members {
			fmt.Println(m.Name, m.Addr)
			if m.Name == "db-1" {
				return
			}
		}
	}
}
