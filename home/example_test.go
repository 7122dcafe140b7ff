package home_test

import (
	"context"
	"fmt"
	"log"
	"net/netip"
	"os"

	"github.com/secgossip/secgossip/home"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// Join a cluster, and fire an event.
func ExampleStart() {
	bind, err := netip.ParseAddrPort(os.Getenv("BIND")) // such as 0.0.0.0:7946
	if err != nil {
		log.Fatal(err)
	}
	node, err := home.Start(context.Background(), os.Getenv("SECGOSSIP_HOME"), secgossip.Config{Bind: bind}, os.Getenv("SEED"))
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	fmt.Println(len(node.Members()), "members")
	if _, err := node.Fire(rpcauth.EventRequest{Name: "deploy", Payload: []byte("v1.2.3")}); err != nil {
		log.Print(err)
	}
}
