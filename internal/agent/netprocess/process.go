// Package netprocess implements the network process, one of the two processes of an agent. The network process
// holds the node's keys and sockets, and runs the gossip node, the RPC server and the metrics server. The
// other process, the runner, starts it, runs the handlers and holds the issuing key. They communicate through
// package link.
//
// [RunProcess] is the entry point. It receives the settings from the runner and starts a process, the main type of
// this package. The process loads the keys, drops its privileges, and then opens the gossip and RPC ports. An
// observer forwards cluster events to client streams, and through package inbox to the runner. Package service
// answers the RPC calls. Background goroutines join the cluster, renew certificates and write the audit log.
//
// The home is the folder with a node's keys and certificates. A keeper is a node that issues certificates and
// rotates the gossip key. An epoch is one generation of that key.
package netprocess

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/evictions"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/logs"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/secgossip"
)

// process holds the state of the network process. Handlers and discovery providers belong to the runner instead.
type process struct {
	settings   settings.Settings // settings at startup, without the handler settings
	stateDir   homedir.StateDir
	identity   *homedir.Node
	credential atomic.Pointer[homedir.VerifiedIdentity] // credential that the node currently uses
	logger     *slog.Logger
	options    startOptions
	layers     []handler.Layer // sandbox mechanisms that confine this process
	epoch      uint64          // primary epoch at startup, for the banner; 0 if none
	problems   problemSet

	node          *secgossip.Node
	observer      *observer
	runner        *runnerClient
	audits        *auditor
	evictions     atomic.Pointer[evictions.Tracker] // nil until the node runs
	enrollServer  enrollServer
	tags          *tags
	renewNow      chan struct{} // wakes the renewer of this node's certificate
	syncNow       chan struct{} // wakes syncEnrollmentsLoop
	identityStore storedIdentity
	joinStartedAt time.Time // when Join was called

	dispatcher  callDispatcher // routes RPC calls to the service
	rpc         *rpc.Listener  // TLS listener of rpcPort
	rpcPort     port           // serves RPC clients over mutual TLS
	hostPort    port           // serves local commands over a Unix socket
	metricsPort port

	level slog.LevelVar
	logs  *logs.Hub

	ctx            context.Context // cancelled by Close
	cancel         context.CancelFunc
	leaveRequested chan struct{} // closed when a client has asked the node to leave
	leaveDone      chan struct{} // closed when the node has left the cluster
	goroutines     sync.WaitGroup
	closeMu        sync.Mutex // prevents runInBackground from starting a goroutine while Close cancels ctx
}

// runInBackground runs f in a goroutine that Close waits for. f must return soon after p.ctx is cancelled. If
// Close has begun, runInBackground returns false and does not run f.
func (p *process) runInBackground(f func()) bool {
	p.closeMu.Lock()
	defer p.closeMu.Unlock()
	if p.ctx.Err() != nil {
		return false
	}
	p.goroutines.Go(f)
	return true
}

// Close delivers the events that wait for coalescing, stops all servers and goroutines, waits for them, and
// erases the secrets.
func (p *process) Close() error {
	if p.observer != nil {
		p.observer.stopCoalescing()
	}
	p.closeMu.Lock()
	p.cancel()
	p.closeMu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), link.CloseTimeout)
	defer cancel()
	problems := []error{
		p.metricsPort.close(p.ctx), // p.ctx is cancelled, so scrapes are not waited for
		p.hostPort.close(ctx),
		p.rpcPort.close(ctx), // lets a pending Leave call receive its response
	}
	if p.node != nil {
		problems = append(problems, p.node.Close())
	}
	p.goroutines.Wait()
	if p.audits != nil {
		problems = append(problems, p.audits.close())
	}
	if p.identity != nil {
		// A call that is still running after link.CloseTimeout gets an error from the destroyed keys.
		p.identity.Destroy()
	}
	return errors.Join(problems...)
}
