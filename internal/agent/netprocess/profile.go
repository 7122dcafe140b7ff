package netprocess

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/host/sockets"
	"github.com/secgossip/secgossip/secgossip"
)

// chooseProfile returns the profile for the node. If the result is empty, the node derives the profile from its
// present and previous addresses. At a first boot with late DHCP it has neither, so the join targets decide.
func (p *process) chooseProfile() secgossip.Profile {
	s := p.settings
	if s.Profile != "" || len(s.Advertise) > 0 || !s.Bind.Addr.Addr().IsUnspecified() || hasNetworkAddress() {
		return s.Profile
	}
	saved := secgossip.ReadSavedState(p.stateDir.State(), p.identity.Trust, time.Now())
	if endpoint, _, ok := saved.Holder(p.identity.Identity.Name); ok && !endpoint.Addr().IsLoopback() {
		return ""
	}
	return profileOfTargets(slices.Concat(s.Join, s.RetryJoin))
}

// hasNetworkAddress reports whether this host has an address that is neither loopback nor link-local.
func hasNetworkAddress() bool {
	all, _ := sockets.InterfaceAddrs() // after an error, the result is empty
	return slices.ContainsFunc(all, func(addr net.Addr) bool {
		prefix, ok := addr.(*net.IPNet)
		return ok && prefix.IP.IsGlobalUnicast()
	})
}

// profileOfTargets returns the default profile of the hosts at the join targets. A name or a provider cannot be
// resolved without a network. It counts as public, because timings that are too short cause false failures.
func profileOfTargets(targets []string) secgossip.Profile {
	var addrs []netip.Addr
	for _, target := range targets {
		host, _, err := net.SplitHostPort(target)
		if err != nil {
			host = strings.Trim(target, "[]")
		}
		if addr, err := netip.ParseAddr(host); err == nil {
			addrs = append(addrs, addr)
		} else if host != "localhost" {
			return secgossip.ProfileInternet
		}
	}
	return secgossip.ProfileFor(addrs)
}
