package via

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

// Laptop runs procedures with the root key of Home on one Host. Each procedure continues after a failure.
type Laptop struct {
	Home homedir.Home
	*Host
}

// Result describes a host that is set up.
type Result struct {
	AgentState
	Agent homedir.Agent // where the laptop calls a keeper
}

// CheckFounding returns an error unless home is new, or has begun this very founding.
func CheckFounding(home homedir.Home, req homedir.InitRequest, destination string) error {
	switch f := home.ReadFounding(); {
	case f == homedir.Founding{}:
		return home.CheckNew()
	case f.Cluster != req.Cluster || f.Node != req.Node || f.Host != destination:
		return problem.New(fmt.Errorf("%s is %w: it has begun another founding", home, homedir.ErrExists),
			"finish it with {}, or name another folder by --home",
			problem.Here("secgossip init --cluster {1} --node {2} --via {3}", f.Cluster, f.Node, f.Host))
	}
	return nil
}

// FoundCluster creates the root key on the laptop, and the first keeper on the host. askNew returns the passphrase for
// a new root key, and ask returns the passphrase of an existing root key.
func (l Laptop) FoundCluster(
	ctx context.Context, req homedir.InitRequest, setup Setup, askNew, ask homedir.Passphrase,
) (_ Result, err error) {
	if l.Home.ReadFounding() == (homedir.Founding{}) {
		if l.Membership.Node != "" {
			return Result{}, l.newWrongHostError("belongs to a cluster already")
		}
		if req.Passphrase, err = askNew(); err != nil {
			return Result{}, err
		}
		defer clear(req.Passphrase)
		if err := l.Home.InitLaptop(ctx, req, l.Destination, time.Now()); err != nil {
			return Result{}, err
		}
		ask = func() ([]byte, error) { return bytes.Clone(req.Passphrase), nil }
	}
	founding := l.Home.ReadFounding()
	if l.Membership.Node == "" && !founding.HasKeeper {
		err = l.Home.UseRoot(ask, func(root *pki.Authority) error {
			return l.certifyHost(root, promoteRequest{Setup: setup, Bundle: root.Trust().Bundle()})
		})
	}
	if err := cmp.Or(err, l.checkMember(setup.Node)); err != nil {
		return Result{}, err
	}
	founding.HasKeeper = true
	if err := l.Home.StoreFounding(founding); err != nil {
		return Result{}, err
	}
	return l.StartNode(ctx, setup)
}

// AddHost enrolls the host unless it is a member, promotes it if the setup is for a keeper, and starts its agent.
// invite returns an invitation. useRoot decrypts the root key for one call.
func (l Laptop) AddHost(
	ctx context.Context, setup Setup, invite func() (string, error), useRoot func(func(*pki.Authority) error) error,
) (Result, error) {
	isMember := l.Membership.Node != ""
	if err := l.checkMember(setup.Node); isMember && err != nil {
		return Result{}, err
	}
	enrollHost := func() error {
		if isMember {
			return nil
		}
		invitation, err := invite()
		if err == nil {
			_, err = l.callHost(request{Enroll: &enrollRequest{setup, invitation}})
		}
		return cmp.Or(err, l.checkMember(setup.Node))
	}
	var err error
	if setup.IsKeeper && !l.Membership.IsKeeper {
		err = useRoot(func(root *pki.Authority) error { // a wrong passphrase must change no host
			if err := enrollHost(); err != nil {
				return err
			}
			return l.Promote(root, setup.Node)
		})
	} else {
		err = enrollHost()
	}
	if err != nil {
		return Result{}, err
	}
	return l.StartNode(ctx, setup)
}

// checkCluster returns an error unless the host is a node of the laptop's cluster.
func (l Laptop) checkCluster() error {
	switch cluster, err := l.Home.Cluster(); {
	case err != nil:
		return err
	case l.Membership.Node == "":
		return l.newWrongHostError("is no member")
	case l.Membership.Cluster != cluster:
		return l.newWrongHostError("belongs to another cluster")
	}
	return nil
}

// checkMember returns an error unless the host is the valid node with this name.
func (l Laptop) checkMember(name pki.Name) error {
	switch err := l.checkCluster(); {
	case err != nil:
		return err
	case l.Membership.Node != name:
		return l.newWrongHostError(fmt.Sprintf("is the node %.64q, and not %s", l.Membership.Node, name))
	case l.Membership.IsEnded:
		return problem.New(fmt.Errorf("%s is the evicted node %s", l.Destination, name),
			"nothing was changed; reinstall that host, and repeat the command")
	}
	return nil
}

func (l Laptop) newWrongHostError(fact string) error {
	return problem.New(fmt.Errorf("%w: %s %s", session.ErrUsage, l.Destination, fact),
		"nothing was changed; check the name and --via")
}

// Promote makes the host a keeper, unless it is a keeper already.
func (l Laptop) Promote(root *pki.Authority, name pki.Name) error {
	if l.Membership.IsKeeper {
		return nil
	}
	return l.certifyHost(root, promoteRequest{Setup: Setup{Node: name}})
}

// certifyHost signs the public issuing key of the host under the name in req, and sends the certificates.
func (l Laptop) certifyHost(root *pki.Authority, req promoteRequest) error {
	got, err := l.callHost(request{WantsKey: true})
	if err == nil {
		req.Chain, err = homedir.CertifyIssuer(root, req.Node, got.Key[:], time.Now())
	}
	if err == nil {
		_, err = l.callHost(request{Promote: &req})
	}
	return err
}

// StartNode completes the settings of the host, and starts its agent.
func (l Laptop) StartNode(ctx context.Context, setup Setup) (Result, error) {
	got, err := l.callHost(request{Start: &setup})
	addr := net.JoinHostPort(l.findAddress(ctx, setup), fmt.Sprint(got.Agent.RPCPort))
	return Result{got.Agent, homedir.Agent{Node: string(setup.Node), Addr: addr}}, err
}
