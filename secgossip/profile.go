package secgossip

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Profile names a set of timings for gossip and failure detection, as in Serf.
type Profile string

// These are the profiles. lan, wan and local use memberlist's default timings.
const (
	ProfileLAN   Profile = "lan"
	ProfileWAN   Profile = "wan"
	ProfileLocal Profile = "local"

	// ProfileInternet is for hosts with public addresses. It tolerates round trips of up to 300 ms, and
	// seconds of packet loss. Failure detection takes about twice as long as with lan, and a third as long as
	// with wan.
	ProfileInternet Profile = "internet"
)

// Profiles lists all values of Profile.
var Profiles = []Profile{ProfileLAN, ProfileWAN, ProfileLocal, ProfileInternet}

// ParseProfile parses "lan", "wan", "local" or "internet".
func ParseProfile(s string) (Profile, error) {
	if p := Profile(s); slices.Contains(Profiles, p) {
		return p, nil
	}
	return "", fmt.Errorf("profile %q: use lan, wan, local or internet", s)
}

// ProfileFor returns the default profile for a node with these addresses. That is ProfileInternet if any
// address is public, and otherwise ProfileLAN.
func ProfileFor(addrs []netip.Addr) Profile {
	if slices.ContainsFunc(addrs, scalar.IsPublicIP) {
		return ProfileInternet
	}
	return ProfileLAN
}

// memberlistConfig returns the memberlist configuration of a profile. It disables memberlist's encryption,
// compression and label, because the transport encrypts and frames all traffic.
func (p Profile) memberlistConfig() *memberlist.Config {
	var c *memberlist.Config
	switch p {
	case ProfileWAN:
		c = memberlist.DefaultWANConfig()
	case ProfileLocal:
		c = memberlist.DefaultLocalConfig()
	case ProfileInternet:
		c = memberlist.DefaultLANConfig()
		c.ProbeTimeout, c.ProbeInterval = time.Second, 2*time.Second
		c.IndirectChecks, c.SuspicionMult = 4, 5
		c.AwarenessMaxMultiplier = 4 // a node whose probes fail still probes every 8 s, as with ProfileLAN
		c.GossipNodes = 4
		c.GossipToTheDeadTime = time.Minute
	default:
		c = memberlist.DefaultLANConfig()
	}
	c.SecretKey, c.Keyring = nil, nil
	c.EnableCompression = false
	c.Label = ""
	// Each memberlist packet must fit in one forwarded datagram. memberlist adds its checksum on top
	// of UDPBufferSize.
	c.UDPBufferSize = wire.MaxGossipPacket - memberlistHeaderSize
	return c
}

// memberlistHeaderSize is the size of the header that memberlist's protocol 5 adds to a packet: a type byte and
// a CRC-32.
const memberlistHeaderSize = 5

// effectiveProfile returns the configured profile, or else the default profile for the node's addresses.
// Detected addresses include those of the previous run, because at boot the node may start before DHCP has answered.
func (c *Config) effectiveProfile() Profile {
	if c.Profile != "" {
		return c.Profile
	}
	addrs := []netip.Addr{c.Bind.Addr()}
	for _, a := range c.Advertise {
		addrs = append(addrs, a.Addr())
	}
	if len(c.Advertise) == 0 && c.Bind.Addr().IsUnspecified() {
		addrs = c.addresses(c.Bind.Addr().Is4())
		if c.StateDir != "" {
			addrs = slices.Concat(addrs, members.PreviousAddresses(c.stateFolder(), c.Identity.Name))
		}
		// Prefer IPv4 addresses, because most IPv6 addresses are public even in local networks.
		isOther := func(a netip.Addr) bool { return !a.Is4() || a.IsLoopback() }
		if only4 := slices.DeleteFunc(slices.Clone(addrs), isOther); c.IPv4First && len(only4) > 0 {
			addrs = only4
		}
	}
	return ProfileFor(addrs)
}
