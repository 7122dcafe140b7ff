package handler_test

import (
	"fmt"
	"log"

	"github.com/secgossip/secgossip/handler"
)

// Parse a handler in the syntax of Serf, and find the events for which an Engine would start it.
func Example() {
	spec, err := handler.ParseSpec("user:deploy-*,member-join=/usr/local/bin/update")
	if err != nil {
		log.Fatal(err)
	}
	for _, name := range []string{"deploy-web", "reboot"} {
		fmt.Println(name, spec.Matches(handler.Event{Kind: handler.KindUser, Name: name}))
	}
	// Output:
	// deploy-web true
	// reboot false
}
