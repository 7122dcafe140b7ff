package network

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/discover"
	"github.com/secgossip/secgossip/internal/retry"
)

const (
	// mdnsQueryInterval is how often the agent looks for nodes on the local network, as in Serf.
	mdnsQueryInterval = time.Minute
	// ifaceRetryInterval is how often it looks for the interface of the settings, if that is missing: at boot
	// a wireless one comes later than the agent.
	ifaceRetryInterval = 5 * time.Second
)

// mdnsDiscovery is the local network, where nodes find each other by multicast DNS.
type mdnsDiscovery struct {
	*agent
	announcement   io.Closer // nil: this node is not announced
	announcedAddrs string    // its addresses and those of the interface at that time

	announceReminder, queryReminder, joinReminder retry.Reminder
}

// discoverNeighbours announces this node by multicast DNS and joins the nodes that it finds,
// unless they are members already.
func (a *agent) discoverNeighbours() {
	local := mdnsDiscovery{agent: a}
	defer local.withdraw()
	for pause := time.Duration(0); retry.Sleep(a.ctx, pause); {
		neighbours := discover.Neighbours{Name: a.settings.Discover}
		var err error
		if name := a.settings.MDNSIface; name != "" {
			if neighbours.Iface, err = net.InterfaceByName(name); err != nil {
				err = fmt.Errorf("interface %q: %w", name, err)
			}
		}
		if err == nil {
			err = local.announceNode(neighbours)
		}
		if local.announceReminder.IsDue(err, time.Now()) {
			a.logger.Error("cannot announce this node by mDNS yet", "error", err)
		}
		if pause = mdnsQueryInterval; neighbours.Iface == nil && a.settings.MDNSIface != "" {
			pause = ifaceRetryInterval
			continue
		}
		local.joinFound(neighbours)
	}
}

// announceNode announces this node. It does so again after a change of addresses, because the interface
// forgets to whom it listens when it is removed, and hears no IPv4 before it has such an address.
func (n *mdnsDiscovery) announceNode(neighbours discover.Neighbours) error {
	var addrs []netip.Addr
	for _, e := range n.node.Endpoints() {
		addrs = append(addrs, e.Addr())
	}
	theirs, err := net.InterfaceAddrs()
	index := 0
	if neighbours.Iface != nil {
		index = neighbours.Iface.Index
		theirs, err = neighbours.Iface.Addrs()
	}
	if err != nil {
		return err
	}
	as := fmt.Sprint(addrs, index, theirs)
	if n.announcement != nil && n.announcedAddrs == as {
		return nil
	}
	n.withdraw()
	announced, err := neighbours.Announce(n.node.Name(), addrs, n.node.Port())
	if err == nil {
		n.announcement, n.announcedAddrs = announced, as
	}
	return err
}

// withdraw ends the announcement.
func (n *mdnsDiscovery) withdraw() {
	if n.announcement != nil {
		n.announcement.Close()
		n.announcement = nil
	}
}

// joinFound looks for nodes and joins those that are no members.
func (n *mdnsDiscovery) joinFound(neighbours discover.Neighbours) {
	found, err := neighbours.Look(n.ctx)
	if n.ctx.Err() != nil {
		return
	}
	if n.queryReminder.IsDue(err, time.Now()) {
		n.logger.Warn("cannot look for nodes by mDNS", "error", err)
	}
	met := n.liveAddresses()
	found = slices.DeleteFunc(found, func(address string) bool { return slices.Contains(met, address) })
	if len(found) == 0 {
		return
	}
	answered, err := n.node.Join(n.ctx, found)
	if n.joinReminder.IsDue(err, time.Now()) {
		// Anybody on the local network can announce such an address.
		n.logger.Warn("cannot join a node found by mDNS", "error", err)
	}
	if err == nil {
		n.logger.Info("joined neighbours", "answered", answered)
	}
}

// liveAddresses returns the addresses of this node, and then those of the other live members.
func (a *agent) liveAddresses() (addresses []string) {
	all := a.node.Endpoints()
	for _, m := range a.node.Members() {
		if m.Status.IsLive() && m.Endpoint.IsValid() && !slices.Contains(all, m.Endpoint) {
			all = append(all, m.Endpoint)
		}
	}
	for _, at := range all {
		addresses = append(addresses, at.String())
	}
	return addresses
}
