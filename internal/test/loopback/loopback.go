// Package loopback provides the settings of agents that tests run in their own process.
package loopback

import (
	"strings"

	"github.com/secgossip/secgossip/internal/agent/settings"
)

// Settings returns settings for an agent on free loopback ports. Each flag has the form KEY=TEXT and must be valid.
func Settings(flags ...string) settings.Settings {
	var values settings.Values
	for _, flag := range append([]string{"bind=127.0.0.1:0", "rpc-addr=127.0.0.1:0", "profile=local"}, flags...) {
		key, text, _ := strings.Cut(flag, "=")
		values = values.Add(key, text)
	}
	chosen, err := values.Parse()
	if err != nil {
		panic(err)
	}
	return chosen
}
