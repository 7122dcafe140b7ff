package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/test/lab"
)

const (
	// farHosts is the number of hosts behind a router. The port with this number belongs to the benchmark's clients.
	farHosts = 6

	// subnetSize is the number of addresses of one router, a /28.
	subnetSize = 16

	// maxPacketsInFlight limits the packets from one host to another host. Further packets are dropped.
	maxPacketsInFlight = 1024

	// nearRoundTrip is the round trip between hosts in neighboring data centers.
	nearRoundTrip = 20 * time.Millisecond
)

// condition describes the faults of a cluster and its links.
type condition struct {
	name         string
	loss         float64 // share of the IP packets that is lost, in each direction
	isUDPBlocked bool
	hasSlowHost  bool // see slowDown
	isSplit      bool // each half of the hosts reaches only itself
	isClientFar  bool // the clients have the delay and the loss of a host

	// If clientRoundTrip is not 0, only the clients have that round trip and the loss. Hosts have nearRoundTrip.
	clientRoundTrip time.Duration
}

// router connects network namespaces through TUN devices, with round trips of 200 to 300 ms. It forwards IP packets, so
// TCP handshakes and retransmissions take their real time. It needs no netem, which some kernels lack. The clients in
// this process reach each host without delay or loss, unless the condition specifies otherwise.
type router struct {
	subnet    int
	network   *lab.Network
	hosts     []*lab.Namespace
	devices   []*os.File // by port
	condition atomic.Pointer[condition]
	sentBytes atomic.Int64 // IP bytes that hosts have sent to each other
	tasks     sync.WaitGroup
}

// delayedPacket is an IP packet on its way.
type delayedPacket struct {
	content []byte
	arrival time.Time
}

// startRouter creates the hosts of one subnet, with links that have no faults yet.
func startRouter(ctx context.Context, subnet int) (_ *router, err error) {
	r := &router{subnet: subnet}
	r.condition.Store(new(condition))
	if r.network, err = lab.NewNetwork(ctx); err != nil {
		return nil, err
	}
	for port := range farHosts + 1 {
		if err := r.addPort(ctx, port); err != nil {
			return nil, errors.Join(err, r.stop())
		}
	}
	for port := range r.devices {
		r.tasks.Go(func() { r.forwardPackets(port) })
	}
	return r, nil
}

// address returns the address of a port. It is not private, so that secgossip selects its profile internet.
func (r *router) address(port int) netip.Addr {
	number := r.subnet*subnetSize + 1 + port
	address := [][4]byte{{203, 0, 113}, {198, 51, 100}, {192, 0, 2}}[number/256]
	address[3] = byte(number)
	return netip.AddrFrom4(address)
}

// placeAgent returns the wrapper command and the listen addresses for the agent of a host.
func (r *router) placeAgent(host int) (prefix []string, gossip, rpc string) {
	return r.hosts[host].Prefix(), r.address(host).String() + ":7946", r.address(host).String() + ":7373"
}

func (r *router) addPort(ctx context.Context, port int) error {
	name := r.deviceName(port)
	device, err := openTUN(name)
	if err != nil {
		return fmt.Errorf("creating a TUN device: %w", err)
	}
	r.devices = append(r.devices, device)
	if port < farHosts {
		host, err := r.network.Add(ctx)
		if err != nil {
			return err
		}
		r.hosts = append(r.hosts, host)
		if err := runTool(ctx, ".", "ip", "link", "set", name, "netns", host.Name); err != nil {
			return err
		}
	}
	if err := r.runIP(ctx, port, fmt.Sprintf("addr add %s/28 dev %s", r.address(port), name)); err != nil {
		return err
	}
	return r.runIP(ctx, port, "link set "+name+" up")
}

func (r *router) deviceName(port int) string { return fmt.Sprintf("far%d-%d", r.subnet, port) }

// runIP runs ip(8) in the network namespace of a port.
func (r *router) runIP(ctx context.Context, port int, command string) error {
	if port < farHosts {
		command = "-n " + r.hosts[port].Name + " " + command
	}
	return runTool(ctx, ".", "ip", strings.Fields(command)...)
}

// useCubic selects the usual congestion control for all ports, whatever the default of this kernel is.
func (r *router) useCubic(ctx context.Context) error {
	subnet := netip.PrefixFrom(r.address(0), 28).Masked()
	for port := range r.devices {
		route := fmt.Sprintf("route replace %s dev %s congctl cubic", subnet, r.deviceName(port))
		if err := r.runIP(ctx, port, route); err != nil {
			return err
		}
	}
	return nil
}

func openTUN(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

// forwardPackets forwards the packets of one port until its device is closed. Each link keeps its packets in order.
func (r *router) forwardPackets(from int) {
	links, ports := make([]chan delayedPacket, len(r.devices)), make(map[netip.Addr]int)
	for to, device := range r.devices {
		links[to], ports[r.address(to)] = make(chan delayedPacket, maxPacketsInFlight), to
		defer close(links[to])
		r.tasks.Go(func() {
			for packet := range links[to] {
				time.Sleep(time.Until(packet.arrival))
				_, _ = device.Write(packet.content) // fails after stop
			}
		})
	}
	const protocolOffset, destinationOffset = 9, 16 // in the IPv4 header
	packet := make([]byte, 2048)
	for {
		size, err := r.devices[from].Read(packet)
		if err != nil {
			return
		}
		to, isKnown := ports[netip.AddrFrom4([4]byte(packet[destinationOffset:]))]
		if !isKnown || packet[0]>>4 != 4 {
			continue
		}
		if isBetweenHosts(from, to) {
			r.sentBytes.Add(int64(size))
		}
		current := r.condition.Load()
		roundTrip, hasFaults := current.describeLink(from, to)
		if hasFaults && current.dropsPacket(from, to, packet[protocolOffset] == unix.IPPROTO_UDP) {
			continue
		}
		select {
		case links[to] <- delayedPacket{slices.Clone(packet[:size]), time.Now().Add(roundTrip / 2)}:
		default:
		}
	}
}

func isBetweenHosts(from, to int) bool { return from != farHosts && to != farHosts }

// describeLink returns the round trip between two ports, and whether the faults of the condition affect that link.
func (c *condition) describeLink(from, to int) (roundTrip time.Duration, hasFaults bool) {
	switch {
	case c.clientRoundTrip != 0 && isBetweenHosts(from, to):
		return nearRoundTrip, false
	case c.clientRoundTrip != 0:
		return c.clientRoundTrip, true
	case isBetweenHosts(from, to) || c.isClientFar:
		return time.Duration(200+(from+to)%5*25) * time.Millisecond, true
	}
	return 0, false
}

func (c *condition) dropsPacket(from, to int, isUDP bool) bool {
	return c.isSplit && (from < farHosts/2) != (to < farHosts/2) || c.isUDPBlocked && isUDP || rand.Float64() < c.loss
}

// stop removes the hosts. Stop their agents first.
func (r *router) stop() error {
	for _, device := range r.devices {
		device.Close()
	}
	r.tasks.Wait()
	return r.network.Remove()
}
