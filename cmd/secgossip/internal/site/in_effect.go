package site

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/problem"
)

// AgentState holds the facts in which a running agent can differ from its files.
type AgentState struct {
	Node    string
	Addr    netip.Addr        // at which other machines reach the host
	Tags    map[string]string // in effect
	Restart []string          // changed settings that wait for a restart
}

// describeAgentState returns a note for each part of the files that is not in effect. Call it after the reload.
func (c comparison) describeAgentState(state AgentState, isDryRun bool) (notes []string) {
	if isDryRun && len(state.Restart) > 0 { // otherwise the reload has reported them
		notes = append(notes, fmt.Sprintf("a restart is pending for %s; run `systemctl restart secgossip` on that host",
			strings.Join(state.Restart, ", ")))
	}
	tags := c.next.settings.Tags
	for _, name := range slices.Sorted(maps.Keys(tags)) {
		awaitsReload := isDryRun && hasSameTag(state.Tags, c.former.settings.Tags, name)
		if !hasSameTag(state.Tags, tags, name) && !awaitsReload {
			notes = append(notes, fmt.Sprintf("tag %q from the settings files is not in effect. "+
				"If it was overridden with `secgossip tags`, %s", name, c.suggestTagCommand(state, name, tags[name])))
		}
	}
	return notes
}

func hasSameTag(a, b map[string]string, name string) bool {
	first, isInA := a[name]
	second, isInB := b[name]
	return isInA == isInB && first == second
}

// suggestTagCommand returns the fix for an overridden tag. The command names the host, because the laptop would
// otherwise change the tags of its first agent.
func (c comparison) suggestTagCommand(state AgentState, name, value string) problem.Fix {
	address := c.next.settings.RPC
	if address.Addr().IsUnspecified() {
		address = netip.AddrPortFrom(state.Addr, address.Port())
	}
	agent := state.Node + "@" + address.String()
	command := problem.Here("secgossip tags --rpc-addr {1} --set {2}={3}", agent, name, value)
	if address.Addr().IsLoopback() {
		return problem.Do("run {} on that host, using client credentials", command)
	}
	return problem.Do("run {}", command)
}
