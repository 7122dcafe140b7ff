// Package proxy speaks Serf's own RPC protocol, for programs on this host that were written
// for it. An agent of ours answers them, by way of package serf.
//
// The protocol is one of objects in MessagePack, over TCP and without encryption. So there is
// no other listener than on loopback, and all who may connect there act as one client of the
// cluster. Without --allow they cannot change anything.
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

	"github.com/secgossip/secgossip/internal/serf"
	"github.com/secgossip/secgossip/internal/slots"
)

// Limits on connections. A program is a stranger until it has shaken hands and, if there is a
// key, has named it. One that reads nothing and sends the longest request holds 2 MiB.
const (
	maxUnauthenticated = 32
	maxPrograms        = 64
)

// Agent is who answers: a serf.Agent.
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

// Config says whom a proxy lets do what.
type Config struct {
	Agent Agent
	// Explain returns what programs are told of an error. Without it they get its message.
	Explain func(error) string
	// AuthKey is what programs must name; none if it is empty.
	AuthKey string
	// Allow are commands of Changing that programs may use, or All.
	Allow []string
}

// All stands for all commands of Changing.
const All = "all"

// Proxy passes calls of programs on to an agent.
type Proxy struct {
	agent           Agent
	explain         func(error) string
	key             [sha256.Size]byte
	isKeyRequired   bool
	allowed         map[string]bool
	unauthenticated *slots.Pool
	programs        chan struct{} // has one for each that was let in
}

// ErrAllow says that Config.Allow names no command that changes something.
var ErrAllow = errors.New("no command that changes something")

// ErrAddress says that an address is not one of loopback.
var ErrAddress = errors.New("want an address of loopback with a port, as in 127.0.0.1:7374")

// New returns a proxy.
func New(config Config) (*Proxy, error) {
	p := &Proxy{
		agent:         config.Agent,
		explain:       config.Explain,
		key:           sha256.Sum256([]byte(config.AuthKey)),
		isKeyRequired: config.AuthKey != "",
		allowed:       make(map[string]bool),
		// All come from loopback, which is one source.
		unauthenticated: slots.New(slots.Limits{Total: maxUnauthenticated, PerSource: maxUnauthenticated}, func(netip.Prefix) bool { return false }),
		programs:        make(chan struct{}, maxPrograms),
	}
	if p.explain == nil {
		p.explain = serf.Message
	}
	changing := MutatingCommands()
	for _, name := range config.Allow {
		switch {
		case name == All:
			for _, each := range changing {
				p.allowed[each] = true
			}
		case slices.Contains(changing, name):
			p.allowed[name] = true
		default:
			return nil, fmt.Errorf("%q: %w: want %s or %s", name, ErrAllow, strings.Join(changing, ", "), All)
		}
	}
	return p, nil
}

// MutatingCommands returns the commands of Serf's RPC that change something, or have a host run or
// say something.
func MutatingCommands() []string {
	all := maps.Clone(commands)
	maps.DeleteFunc(all, func(_ string, c command) bool { return !c.isMutating })
	return slices.Sorted(maps.Keys(all))
}

// Listen listens for programs on this host.
func Listen(addr string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil || !at.Addr().IsLoopback() {
		return nil, fmt.Errorf("%q: %w", addr, ErrAddress)
	}
	return net.Listen("tcp", at.String())
}

// Serve answers programs until ctx ends. It closes the listener.
func (p *Proxy) Serve(ctx context.Context, listener net.Listener) {
	ctx, cancel := context.WithCancel(ctx)
	var awake sync.WaitGroup
	awake.Go(func() { p.keepClientRenewed(ctx) })
	defer awake.Wait()
	defer cancel()
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	p.unauthenticated.Serve(ctx, listener, func() {}, func(place *slots.Conn) {
		p.serveProgram(ctx, place.Conn, func() { place.Release() }) // one that had to make room is closed
	})
	listener.Close()
}

// keepClientRenewed calls the agent once a minute. A client is renewed beside its calls, and a program may
// watch a stream for months without another.
func (p *Proxy) keepClientRenewed(ctx context.Context) {
	for wait(ctx, time.Minute); ctx.Err() == nil; wait(ctx, time.Minute) {
		_, _ = p.agent.Coordinate(ctx, "") // of no node: the smallest call
	}
}

// isAuthKey reports whether a key is the one that programs must name. It takes as long for each.
func (p *Proxy) isAuthKey(key string) bool {
	digest := sha256.Sum256([]byte(key))
	return subtle.ConstantTimeCompare(digest[:], p.key[:]) == 1
}
