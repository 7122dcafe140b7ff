// Package home loads the identity of a node or a client from a [Home], a data directory that the secgossip
// command creates. Use it to run a cluster node inside your program. A program that only calls an agent needs
// package client instead.
//
//	at := home.Home("/etc/myapp/home")
//	lock, err := at.Lock()                  // excludes other processes
//	self, err := at.LoadNode(home.Unlock{}) // checks the keys and loads them into locked memory
//	node, err := secgossip.New(secgossip.Config{
//		Identity: self.Identity, Trust: self.Trust, Keyring: self.Keyring,
//		StateDir: at.State(), Bind: netip.MustParseAddrPort("0.0.0.0:7946"),
//	})
//	go self.KeepRenewed(ctx, node, nil)     // renews the certificate
//
// The package example is a complete program.
package home

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/renewal"
	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// Home is the path of a data directory with the keys and certificates of a node or a client. Create it with
// the secgossip command:
//
//	secgossip init --cluster demo --node web-1    # creates a cluster and its first node
//	secgossip invite myapp-1                      # prints an invitation for another node
//	secgossip --home /etc/myapp/home enroll       # creates that node's home from the invitation
//	secgossip invite --client deployer --grant 'event:deploy'   # the same for a client
//	secgossip --home ~/deployer enroll
//
// Give each program its own home, because a node writes its gossip keys to node/ and its state to state/.
// This package does not read config.yaml, which contains settings for the agent.
type Home string

// Lock prevents other processes from running the node of this home, because two processes would overwrite
// each other's keyring and journal. The lock is released when the result is closed or the process exits. Lock
// also completes or rolls back file changes that a crash has interrupted.
func (h Home) Lock() (io.Closer, error) {
	lock, err := home.Home(h).Lock()
	if errors.Is(err, fs.ErrNotExist) {
		_, err = home.Home(h).ReadFiles(home.Home(h).Inside()) // returns an error with a hint
	}
	if err != nil {
		return nil, err // a nil *os.File would be a non-nil io.Closer
	}
	if err := home.Home(h).Recover(home.Home(h).Inside()); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// State returns the folder to use as secgossip.Config.StateDir.
func (h Home) State() string { return home.Home(h).Inside().State() }

// Node holds the values for the Identity, Trust and Keyring fields of secgossip.Config.
type Node struct {
	Identity secgossip.Identity
	Trust    *pki.Trust
	Keyring  *keyring.File

	at     home.Home
	loaded *home.Node
}

// LoadNode loads the node of this home. It checks that the files belong together and are currently valid. It
// also checks that other users cannot read the secrets or change the files. Call [Node.Destroy] after closing
// the secgossip.Node.
func (h Home) LoadNode(unlock Unlock) (*Node, error) {
	n, err := home.Home(h).LoadNode(home.Unlock(unlock), time.Now())
	if err != nil {
		return nil, err
	}
	return &Node{Identity: n.Identity, Trust: n.Trust, Keyring: n.Keyring, at: home.Home(h), loaded: n}, nil
}

// KeepRenewed renews the certificate of a running node before it expires, and blocks until ctx is cancelled
// or the node is closed. It sends the requests to keepers, the nodes that issue certificates. The keys stay
// the same.
//
// A new certificate is used immediately and written to the home. If writing fails, KeepRenewed retries. It
// logs renewals and failures to logger, which may be nil.
func (n *Node) KeepRenewed(ctx context.Context, node *secgossip.Node, logger *slog.Logger) {
	ctx, cancel := context.WithCancel(ctx)
	var storing sync.WaitGroup
	defer storing.Wait()
	defer cancel()
	go func() {
		defer cancel()
		select {
		case <-node.Done():
		case <-ctx.Done():
		}
	}()
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	renewals := make(chan home.Files)
	storing.Go(func() { n.store(ctx, renewals, logger) })
	var inUse atomic.Pointer[[]byte]
	inUse.Store(&n.Identity.Credential)
	renewer := renewal.Renewer{
		Trust: n.Trust, SigningKey: n.Identity.Signing, Current: func() []byte { return *inUse.Load() }, Ask: node.AskKeeper, Logger: logger,
		Use: func(ctx context.Context, certificate, credential []byte) error {
			renewed, err := n.loaded.VerifyRenewal(certificate, credential, time.Now())
			if err != nil {
				return err
			}
			select {
			case renewals <- home.Files{Certificate: certificate, Credential: credential}:
			case <-ctx.Done():
				return ctx.Err()
			}
			if err := renewed.Use(); err != nil {
				return err
			}
			inUse.Store(&renewed.Raw)
			return node.Renew(renewed.Raw)
		},
	}
	renewer.Run(ctx)
}

// store writes each renewed certificate to the home and retries after errors, until ctx is cancelled.
func (n *Node) store(ctx context.Context, renewals <-chan home.Files, logger *slog.Logger) {
	again := retry.NewTimer(time.Second, time.Minute)
	var reminder retry.Reminder
	for latest := (home.Files{}); ; {
		select {
		case <-ctx.Done():
			return
		case latest = <-renewals:
		case <-again.C:
		}
		err := n.at.KeepRenewed(n.at.Inside(), latest, time.Now())
		if reminder.IsDue(err, time.Now()) {
			logger.Error("the renewed certificate is in use, but not on disk: it is written again", "error", err)
		}
		if err != nil {
			again.RecordFailure()
			continue
		}
		again.RecordSuccess()
	}
}

// Destroy erases the node's secrets from memory. Using the keys afterwards returns an error.
func (n *Node) Destroy() { n.loaded.Destroy() }

// Unlock names the file with the secret that decrypts the private keys of a node. Set at most one field. The
// zero value selects the systemd credential secgossip.unlock if it exists, and otherwise node/unlock.key in
// the home.
type Unlock struct {
	PassphraseFile string // file with a passphrase on one line
	IdentityFile   string // file with an age identity
}

// Client holds the identity for calling agents, in the fields Name, Certificate, Key and Token. Trust
// contains the trusted root certificates, and RPCAddr is the address of the client's agent. The method
// CheckToken(now) returns an error if the token has expired or does not match the certificate. Call
// Key.Destroy when the client is no longer needed.
type Client = home.Client

// LoadClient loads the client of this home, with the same kinds of checks as LoadNode. To call an agent, use
// client.Open, which loads the client itself.
func (h Home) LoadClient() (*Client, error) { return home.Home(h).LoadClient(time.Now()) }

// Problem is an error that the operator can fix. The field Err is the cause, and Next describes the next
// step. Use errors.As with a *Problem to get it from the errors of this package.
type Problem = home.Problem
