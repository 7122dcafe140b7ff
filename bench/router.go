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
)

// condition describes the faults of a cluster and its links.
type condition struct {
	name         string
	loss         float64 // share of the IP packets that is lost, in each direction
	isUDPBlocked bool
	hasSlowHost  bool // see slowDown
	isSplit      bool // each half of the hosts reaches only itself
	isClientFar  bool // the clients have the delay and the loss of a host
}

// router connects network namespaces through TUN devices, with round trips of 200 to 300 ms. It forwards IP packets, so
// TCP handshakes and retransmissions take their real time. It needs no netem, which some kernels lack. The clients in
// this process reach each host without delay or loss, unless the condition has isClientFar.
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
	name := fmt.Sprintf("far%d-%d", r.subnet, port)
	device, err := openTUN(name)
	if err != nil {
		return fmt.Errorf("creating a TUN device: %w", err)
	}
	r.devices = append(r.devices, device)
	var commands []string
	selector := ""
	if port < farHosts {
		host, err := r.network.Add(ctx)
		if err != nil {
			return err
		}
		r.hosts, selector = append(r.hosts, host), "-n "+host.Name
		commands = append(commands, "link set "+name+" netns "+host.Name)
	}
	for _, command := range append(commands,
		fmt.Sprintf("%s addr add %s/28 dev %s", selector, r.address(port), name), selector+" link set "+name+" up") {
		if err := runTool(ctx, ".", "ip", strings.Fields(command)...); err != nil {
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
		arrival := time.Now()
		current, isBetweenHosts := r.condition.Load(), from != farHosts && to != farHosts
		if isBetweenHosts {
			r.sentBytes.Add(int64(size))
		}
		if isBetweenHosts || current.isClientFar {
			if current.dropsPacket(from, to, packet[protocolOffset] == unix.IPPROTO_UDP) {
				continue
			}
			roundTrip := time.Duration(200+(from+to)%5*25) * time.Millisecond
			arrival = arrival.Add(roundTrip / 2)
		}
		select {
		case links[to] <- delayedPacket{slices.Clone(packet[:size]), arrival}:
		default:
		}
	}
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
