package settings

import (
	"net/netip"
	"slices"

	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// MarshalFor is like Marshal, but omits values that are already in the settings of the home. Lists are merged
// across files, so a repeated handler would run twice.
func (c InitialConfig) MarshalFor(home homedir.Home) ([]byte, error) {
	values, _ := NewFiles(home, nil).Read() // the agent reports mistakes in the files
	omit := func(texts []string, present Values) []string {
		return slices.DeleteFunc(slices.Clone(texts), func(text string) bool {
			return slices.ContainsFunc(present, func(have Value) bool { return have.text == text })
		})
	}
	c.Advertise = omit(c.Advertise, values.itemsOf("advertise").split(scalar.SplitWords))
	c.RetryJoin = omit(c.RetryJoin, values.itemsOf("retry-join").split(splitJoinTargets))
	c.EventHandlers = omit(c.EventHandlers, values.itemsOf("event-handler"))
	c.HandlerWritable = omit(c.HandlerWritable, values.itemsOf("handler-writable").split(scalar.SplitPaths))
	c.HandlerNetwork = c.HandlerNetwork && values.Text("handler-network") != "true"
	if values.Text("profile") == c.Profile {
		c.Profile = ""
	}
	if values.Text("rpc-addr") == c.RPCAddr {
		c.RPCAddr = ""
	}
	return c.Marshal()
}

// ProfileOf returns the timing profile in the settings of a home, or "" if they name no valid profile.
func ProfileOf(home homedir.Home) string { return string(parseLeniently(home).Profile) }

// RPCListenerOf returns the address on which the agent of a home accepts calls. It is invalid if the setting is wrong.
func RPCListenerOf(home homedir.Home) netip.AddrPort { return parseLeniently(home).RPC }

// HasJoinTargets reports whether the settings of a home name a member to join.
func HasJoinTargets(home homedir.Home) bool {
	s := parseLeniently(home)
	return len(s.Join)+len(s.RetryJoin) > 0
}

// parseLeniently returns the valid settings of a home. It ignores mistakes, because the agent reports them.
func parseLeniently(home homedir.Home) Settings {
	values, _ := NewFiles(home, nil).Read()
	s, _ := values.Parse()
	return s
}
