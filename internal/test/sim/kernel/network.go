//go:build linux

package kernel

import (
	"context"
	"crypto/sha256"
	"hash"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/test/memnet"
)

// RPCPort is the port for clients. Its connections use Network.Clients, so faults between hosts spare them.
const RPCPort = 7373

const (
	// unixPort stands for the only Unix socket of a machine.
	unixPort = 1
	// natTimeout is the lifetime of an unused mapping for UDP.
	natTimeout = 30 * time.Second
	// connectTimeout is the time after which Linux gives up on a connection.
	connectTimeout = 127 * time.Second
)

// Network connects all machines.
type Network struct {
	Internet *memnet.Network
	Clients  *memnet.Network // carries RPC
	Trace    hash.Hash       // covers each datagram

	local       *memnet.Network // carries Unix sockets
	machines    map[netip.Addr]*Machine
	rng         *rand.Rand
	lastID      int // of a file or socket
	collectedAt uint64
}

func newNetwork(seed uint64) *Network {
	const firstID = 1 << 20 // above all real file descriptors
	return &Network{
		Internet: memnet.New(memnet.Seed(seed)), Clients: memnet.New(memnet.Seed(seed)),
		Trace: sha256.New(), local: memnet.New(),
		machines: make(map[netip.Addr]*Machine), rng: rand.New(rand.NewPCG(seed, 0)), lastID: firstID,
	}
}

// AddMachine returns a new machine with an empty disk.
func (n *Network) AddMachine(addr netip.Addr) *Machine {
	m := &Machine{Addr: addr, Disk: newDisk(n.rng), network: n, lastSentAt: make(map[netip.AddrPort]time.Time)}
	n.machines[addr] = m
	return m
}

func (n *Network) nextID() int {
	n.lastID++
	return n.lastID
}

// routeAddress returns the machine's interface for an address, and the address in the form of memnet.
func (m *Machine) routeAddress(network, address string) (*memnet.Host, netip.AddrPort, error) {
	if network == "unix" {
		return m.network.local.Host(m.Addr), netip.AddrPortFrom(m.Addr, unixPort), nil
	}
	at, err := netip.ParseAddrPort(address)
	if at.Addr().IsLoopback() {
		at = netip.AddrPortFrom(m.Addr, at.Port())
	}
	if at.Port() == RPCPort {
		return m.network.Clients.Host(m.Addr), at, err
	}
	return m.network.Internet.Host(m.Addr), at, err
}

// Listen replaces net.Listen.
func (p *Process) Listen(network, address string) (net.Listener, error) {
	host, at, err := p.Machine.routeAddress(network, address)
	if err == nil && network == "unix" {
		_, err = p.createInode(atCurrentFolder, address, syscall.S_IFSOCK|0o600)
	}
	if err != nil {
		return nil, err
	}
	l, err := host.Listen(at)
	if err != nil {
		return nil, err
	}
	p.ownSocket(l)
	return listener{l, p}, nil
}

// Dial replaces net.Dial.
func (p *Process) Dial(ctx context.Context, timeout time.Duration, network, address string) (net.Conn, error) {
	host, at, err := p.Machine.routeAddress(network, address)
	if err == nil && network == "unix" {
		_, err = p.findInode(atCurrentFolder, address)
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("connect", err)}
	}
	if timeout <= 0 {
		timeout = connectTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	to := p.Machine.network.machines[at.Addr()]
	if to != nil && to != p.Machine && to.IsBehindNAT && at.Port() != RPCPort {
		<-ctx.Done()
		return nil, &net.OpError{Op: "dial", Net: network, Addr: net.TCPAddrFromAddrPort(at), Err: ctx.Err()}
	}
	c, err := host.Dial(ctx, at)
	if err != nil {
		return nil, err
	}
	return p.wrapConn(c), nil
}

// ListenPacket opens a UDP socket.
func (p *Process) ListenPacket(at netip.AddrPort) (memnet.PacketConn, error) {
	c, err := p.Machine.network.Internet.Host(p.Machine.Addr).ListenPacket(at)
	if err != nil {
		return nil, err
	}
	p.ownSocket(c)
	return packetConn{c, p.Machine}, nil
}

// InterfaceAddrs replaces net.InterfaceAddrs.
func (p *Process) InterfaceAddrs() []net.Addr {
	return []net.Addr{&net.IPNet{IP: p.Machine.Addr.AsSlice(), Mask: net.CIDRMask(24, 32)}}
}

// StartChild runs main as the child of the process. It returns the parent's end of a pair of sockets.
func (p *Process) StartChild(main func(pipe net.Conn) (code int)) (net.Conn, error) {
	host := p.Machine.network.local.Host(p.Machine.Addr)
	l, err := host.Listen(netip.AddrPort{})
	if err != nil {
		return nil, err
	}
	defer l.Close()
	ours, err := host.Dial(context.Background(), netip.MustParseAddrPort(l.Addr().String()))
	if err != nil {
		return nil, err
	}
	theirs, err := l.Accept()
	if err != nil {
		return nil, err
	}
	p.Child = p.Machine.Start(func() int { return main(theirs) })
	p.Child.ownSocket(theirs)
	return p.wrapConn(ours), nil
}

// ownSocket registers a socket, so that the end of the process closes it.
func (p *Process) ownSocket(socket io.Closer) (id int) {
	id = p.Machine.network.nextID()
	p.sockets[id] = socket
	return id
}

type conn struct {
	net.Conn
	process *Process
	id      int
}

func (p *Process) wrapConn(c net.Conn) net.Conn { return &conn{c, p, p.ownSocket(c)} }

func (c *conn) Close() error {
	delete(c.process.sockets, c.id)
	return c.Conn.Close()
}

type listener struct {
	net.Listener
	process *Process
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.process.wrapConn(c), nil
}

// packetConn is a UDP socket that applies the NAT of its machine.
type packetConn struct {
	memnet.PacketConn
	machine *Machine
}

func (c packetConn) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	c.machine.network.Trace.Write(b)
	c.machine.network.collectGarbage()
	c.machine.lastSentAt[to] = time.Now()
	return c.PacketConn.WriteToUDPAddrPort(b, to)
}

func (c packetConn) ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error) {
	for {
		n, from, err := c.PacketConn.ReadFromUDPAddrPort(b)
		if err != nil || !c.machine.IsBehindNAT || time.Since(c.machine.lastSentAt[from]) < natTimeout {
			return n, from, err
		}
	}
}
