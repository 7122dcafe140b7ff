package netprocess

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/agent/discover"
	"github.com/secgossip/secgossip/internal/limit/retry"
)

const (
	// mdnsQueryInterval is how often the agent searches the local network for nodes. Serf uses the same interval.
	mdnsQueryInterval = time.Minute
	// ifaceRetryInterval is how often the agent checks for the configured mDNS interface while it is missing.
	// At boot, a wireless interface may appear after the agent has started.
	ifaceRetryInterval = 5 * time.Second
)

// mdnsDiscovery announces this node and finds other nodes on the local network by multicast DNS.
type mdnsDiscovery struct {
	*process
	stopServer     func() error // ends the announcement; nil while this node is not announced
	announcedAddrs string       // node and interface addresses at the last announcement

	announceReminder, queryReminder, joinReminder retry.Reminder
}

// discoverNeighbours announces this node by multicast DNS and joins newly found nodes, until the agent stops.
func (p *process) discoverNeighbours() {
	local := mdnsDiscovery{process: p}
	defer local.stopAnnouncement()
	for pause := time.Duration(0); retry.Sleep(p.ctx, pause); {
		neighbours := discover.Neighbours{Name: p.settings.Discover}
		var err error
		if name := p.settings.MDNSIface; name != "" {
			if neighbours.Iface, err = net.InterfaceByName(name); err != nil {
				err = fmt.Errorf("interface %q: %w", name, err)
			}
		}
		if err == nil {
			err = local.announceNode(neighbours)
		}
		if local.announceReminder.IsDue(err, time.Now()) {
			p.logger.Error("cannot announce this host over mDNS yet", "error", err)
		}
		pause = mdnsQueryInterval
		if neighbours.Iface == nil && p.settings.MDNSIface != "" {
			pause = ifaceRetryInterval
			continue
		}
		local.joinFound(neighbours)
	}
}

// announceNode starts the mDNS announcement of this node, and restarts it if the addresses have changed. A
// re-created interface loses its multicast groups, and an interface receives no IPv4 multicast until it has
// an IPv4 address.
func (d *mdnsDiscovery) announceNode(neighbours discover.Neighbours) error {
	var addrs []netip.Addr
	for _, e := range d.node.Endpoints() {
		addrs = append(addrs, e.Addr())
	}
	localAddrs, err := net.InterfaceAddrs()
	index := 0
	if neighbours.Iface != nil {
		index = neighbours.Iface.Index
		localAddrs, err = neighbours.Iface.Addrs()
	}
	if err != nil {
		return err
	}
	as := fmt.Sprint(addrs, index, localAddrs)
	if d.stopServer != nil && d.announcedAddrs == as {
		return nil
	}
	d.stopAnnouncement()
	stop, err := neighbours.Announce(d.node.Name(), addrs, d.node.Port())
	if err == nil {
		d.stopServer, d.announcedAddrs = stop, as
	}
	return err
}

// stopAnnouncement stops the mDNS announcement.
func (d *mdnsDiscovery) stopAnnouncement() {
	if d.stopServer != nil {
		_ = d.stopServer() // a new announcement opens new sockets
		d.stopServer = nil
	}
}

// joinFound queries mDNS and joins the nodes that are not live members yet.
func (d *mdnsDiscovery) joinFound(neighbours discover.Neighbours) {
	found, err := neighbours.Query(d.ctx)
	if d.ctx.Err() != nil {
		return
	}
	if d.queryReminder.IsDue(err, time.Now()) {
		d.logger.Warn("cannot discover hosts over mDNS", "error", err)
	}
	met := d.liveAddresses()
	found = slices.DeleteFunc(found, func(address string) bool { return slices.Contains(met, address) })
	if len(found) == 0 {
		return
	}
	answered, err := d.node.Join(d.ctx, found)
	if d.joinReminder.IsDue(err, time.Now()) {
		// This is not fatal, because any host on the local network can announce an address.
		d.logger.Warn("cannot join a host discovered over mDNS", "error", err)
	}
	if err == nil {
		d.logger.Info("joined neighbours", "answered", answered)
	}
}

// liveAddresses returns the addresses of this node, followed by the addresses of the other live members.
func (p *process) liveAddresses() (addresses []string) {
	all := p.node.Endpoints()
	for _, m := range p.node.Members() {
		if m.Status.IsLive() && m.Endpoint.IsValid() && !slices.Contains(all, m.Endpoint) {
			all = append(all, m.Endpoint)
		}
	}
	for _, addr := range all {
		addresses = append(addresses, addr.String())
	}
	return addresses
}
