// Package proxy serves Serf's RPC protocol to programs on this host that were written for Serf.
//
// A Proxy accepts connections, decodes each request, and calls a secgossip agent through package serf.
//
// The protocol is MessagePack over TCP without encryption, so the proxy listens only on loopback. All connected
// programs act as the same client of the cluster. They can only read, unless Config.Allow permits more.
package proxy

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/serf/coordinate"

	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/limit/slots"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/internal/serf"
)

// Limits on connections. A connection is unauthenticated until it has completed the handshake and sent the
// auth key, if a key is set. A program that sends the longest request and reads nothing occupies 2 MiB.
const (
	maxUnauthenticated = 32
	maxPrograms        = 64
)

// Agent is the set of operations that the proxy needs. serf.Agent implements it.
type Agent interface {
	Members(ctx context.Context) ([]serf.Member, error)
	Stats(ctx context.Context) (map[string]map[string]string, error)
	Coordinate(ctx context.Context, node string) (*coordinate.Coordinate, error)
	Keys(ctx context.Context) (serf.Keys, error)
	Stream(ctx context.Context, filter string, began func(), remember func(query string) uint64, record func(any)) error
	Monitor(ctx context.Context, level string, began func(), line func(string)) error

	Event(ctx context.Context, name string, payload []byte, coalesce bool) error
	Query(ctx context.Context, q serf.Query, began func(), said func(serf.QueryRecord)) error
	Respond(ctx context.Context, id string, payload []byte) error
	Tags(ctx context.Context, set map[string]string, deleted []string) error
	Join(ctx context.Context, addresses []string) (int, error)
	ForceLeave(ctx context.Context, node string, prune bool) error
	Leave(ctx context.Context) error
}

// Config holds the agent and the access rules of a Proxy.
type Config struct {
	Agent Agent
	// Explain converts an error to the text that programs receive. The default is rpc.ErrorText.
	Explain func(error) string
	// AuthKey is the key that programs must send. If it is empty, no key is required.
	AuthKey string
	// Allow lists the commands from MutatingCommands that programs may use, or AllowAll.
	Allow []string
}

// AllowAll is the entry of Config.Allow that permits all of MutatingCommands.
const AllowAll = "all"

// Proxy forwards the requests of Serf programs to an agent.
type Proxy struct {
	agent                Agent
	explain              func(error) string
	key                  [sha256.Size]byte
	isKeyRequired        bool
	allowedCommands      map[string]bool
	unauthenticatedSlots *slots.Pool
	programs             chan struct{} // semaphore with one element per authenticated connection
}

// ErrInvalidAllowEntry is returned if an entry of Config.Allow is not a mutating command.
var ErrInvalidAllowEntry = errors.New("not a command that changes state")

// ErrAddress is returned if the listen address is not a loopback address with a port.
var ErrAddress = errors.New("expected a loopback address with a port, as in 127.0.0.1:7374")

// New returns a Proxy, or ErrInvalidAllowEntry if config.Allow is invalid.
func New(config Config) (*Proxy, error) {
	p := &Proxy{
		agent:           config.Agent,
		explain:         config.Explain,
		key:             sha256.Sum256([]byte(config.AuthKey)),
		isKeyRequired:   config.AuthKey != "",
		allowedCommands: make(map[string]bool),
		// All connections come from loopback, so the limit per source equals the total limit.
		unauthenticatedSlots: slots.New(slots.Limits{Total: maxUnauthenticated, PerSource: maxUnauthenticated},
			func(netip.Prefix) bool { return false }),
		programs: make(chan struct{}, maxPrograms),
	}
	if p.explain == nil {
		p.explain = rpc.ErrorText
	}
	changing := MutatingCommands()
	for _, name := range config.Allow {
		switch {
		case name == AllowAll:
			for _, each := range changing {
				p.allowedCommands[each] = true
			}
		case slices.Contains(changing, name):
			p.allowedCommands[name] = true
		default:
			return nil, fmt.Errorf("%q: %w: expected %s or %s",
				name, ErrInvalidAllowEntry, strings.Join(changing, ", "), AllowAll)
		}
	}
	return p, nil
}

// MutatingCommands returns the commands of Serf's RPC that change state, run handlers or respond to queries.
func MutatingCommands() []string {
	all := maps.Clone(commands)
	maps.DeleteFunc(all, func(_ string, c command) bool { return !c.isMutating })
	return slices.Sorted(maps.Keys(all))
}

// Listen listens on a loopback address. It returns ErrAddress for any other address.
func Listen(addr string) (net.Listener, error) {
	address, err := netip.ParseAddrPort(addr)
	if err != nil || !address.Addr().IsLoopback() {
		return nil, fmt.Errorf("%q: %w", addr, ErrAddress)
	}
	return net.Listen("tcp", address.String())
}

// Serve serves programs until ctx ends, and then closes the listener.
func (p *Proxy) Serve(ctx context.Context, listener net.Listener) {
	ctx, cancel := context.WithCancel(ctx)
	var awake sync.WaitGroup
	awake.Go(func() { p.keepClientRenewed(ctx) })
	defer awake.Wait()
	defer cancel()
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	p.unauthenticatedSlots.Serve(ctx, listener, func() {}, func(place *slots.Conn) {
		// A connection that has lost its slot is already closed.
		p.serveProgram(ctx, place.Conn, func() { place.Release() })
	})
	listener.Close()
}

// keepClientRenewed calls the agent once a minute. Each call starts the renewal of the client's certificate and token
// if it is due. A connected program may follow a stream for months without another call.
func (p *Proxy) keepClientRenewed(ctx context.Context) {
	for retry.Sleep(ctx, time.Minute) {
		_, _ = p.agent.Coordinate(ctx, "") // the cheapest call; the result does not matter
	}
}

// isAuthKey reports whether key is the configured auth key. The comparison takes constant time.
func (p *Proxy) isAuthKey(key string) bool {
	digest := sha256.Sum256([]byte(key))
	return subtle.ConstantTimeCompare(digest[:], p.key[:]) == 1
}
