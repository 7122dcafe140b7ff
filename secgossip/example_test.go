package secgossip_test

import (
	"fmt"

	"github.com/secgossip/secgossip/secgossip"
)

// An Observer receives the verified events of a node. Pass it to home.Start in Config.Observer.
func ExampleCallbacks() {
	var observer secgossip.Observer = secgossip.Callbacks{
		OnEvent: func(e secgossip.Event) { fmt.Printf("%s fired %s with %s\n", e.Principal, e.Name, e.Payload) },
	}
	observer.UserEvent(secgossip.Event{Name: "deploy", Payload: []byte("v1.2.3"), Principal: "ci"}) // as a node does
	// Output: ci fired deploy with v1.2.3
}
