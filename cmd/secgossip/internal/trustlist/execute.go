package trustlist

import (
	"context"
	"errors"
	"fmt"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/prompt"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/rootkey"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

// Order holds the parameters of Plan.Execute.
type Order struct {
	Reason         string
	AskOld, AskNew homedir.Passphrase // for the root key, and for the successor of a laptop's stolen root key

	// OnConfirmed runs when the wait for the nodes has ended. Its error does not stop the procedure.
	OnConfirmed func() error

	Replacement
}

// Result describes a trust list that is in force.
type Result struct {
	homedir.RecoveryResult
	Spread *secgossipv1.TakeTrustListResponse
	Root   *RootResult // nil unless the members have reported on the replacement of a stolen root key

	IsFinished bool // no further trust list will follow
}

// Execute runs all steps that need the root key. It asks for each passphrase once, before any change. The result is nil
// unless the member has accepted the list. The list is then in force, even if a later step returns an error.
func (p *Plan) Execute(ctx context.Context, order Order) (*Result, error) {
	old := prompt.Once{Ask: order.AskOld}
	defer old.Wipe()
	next := prompt.Once{Ask: order.AskNew}
	defer next.Wipe()
	result, err := p.spreadList(ctx, order, &old, &next)
	if result == nil {
		return nil, AddRepetition(err, p.FormatCommand())
	}
	result.IsFinished = !p.IsRootStolen
	if p.request.IsLaptop {
		var rootErr error
		result.Root, rootErr = p.replaceRoot(ctx, order.Replacement, old.Read, next.Read)
		if result.Root != nil && result.Root.IsFinished {
			result.IsFinished = true
			return result, errors.Join(replaceRepetition(err), rootErr)
		}
		err = errors.Join(err, rootErr)
		if ctx.Err() != nil {
			err = errors.New("interrupted; the trust list is in force, but the stolen root key may still work")
		}
	}
	return result, AddRepetition(err, p.FormatCommand())
}

// spreadList signs the list, sends it to the member, and waits for the nodes.
func (p *Plan) spreadList(ctx context.Context, order Order, old, next *prompt.Once) (*Result, error) {
	req, done, err := p.signList(ctx, order, old, next)
	switch {
	case req == nil && ctx.Err() != nil:
		return nil, problem.New(err, "the agent may already have the trust list. Run the same command again")
	case req == nil:
		return nil, err
	case err != nil:
		err = problem.New(err, "the trust list is in force. Fix this error, then run the same command again")
	case done.IsNewKeeper:
		err = p.member.startKeeper(ctx, p)
	}
	for _, node := range p.Stay {
		req.WaitFor = append(req.WaitFor, string(node.Name))
	}
	spread, confirmErr := p.member.confirmList(ctx, p, req)
	if spread == nil {
		spread = &secgossipv1.TakeTrustListResponse{Missing: req.GetWaitFor()}
	}
	return &Result{RecoveryResult: done, Spread: spread}, errors.Join(err, confirmErr, order.OnConfirmed())
}

// signList signs the list, sends it to the member, and updates the home. It returns the request if the member has
// accepted it, also together with an error.
func (p *Plan) signList(
	ctx context.Context, order Order, old, next *prompt.Once,
) (accepted *secgossipv1.TakeTrustListRequest, done homedir.RecoveryResult, err error) {
	ask := old.Read
	if p.NeedsNextRoot && p.request.IsLaptop {
		ask = next.Read
	}
	done, err = p.Sign(homedir.RecoveryOrder{
		Reason:  order.Reason,
		Promote: func(root *pki.Authority) error { return p.member.makeKeeper(root, p) },
		Deliver: func(list []byte, evictions [][]byte) error {
			if err := p.beginEmergency(order, next); err != nil {
				return err
			}
			req := &secgossipv1.TakeTrustListRequest{List: list, Revocations: evictions}
			if _, err := p.member.sendList(ctx, req); err != nil {
				return err
			}
			accepted = req
			order.AfterStep.notify(ListSent)
			return nil
		},
	}, ask)
	if err != nil || !p.IsRootStolen {
		return accepted, done, err
	}
	order.AfterStep.notify(ClientReplaced)
	if err := p.StoreProgress(accepted.GetList()); err != nil {
		return accepted, done, err
	}
	order.AfterStep.notify(ProgressStored)
	return accepted, done, nil
}

// beginEmergency checks the new passphrase, and records that the root key is stolen. It does nothing for a stolen host.
func (p *Plan) beginEmergency(order Order, next *prompt.Once) error {
	if !p.IsRootStolen {
		return nil
	}
	if p.request.IsLaptop && !p.NeedsNextRoot {
		if err := next.CheckNew(); err != nil {
			return err
		}
	}
	if err := p.StoreEmergency(p.listArguments()); err != nil {
		return fmt.Errorf("no trust list was sent, because the recovery's progress cannot be saved in this home: %w",
			err)
	}
	order.AfterStep.notify(EmergencyStored)
	return nil
}

// replaceRoot replaces the root key through a keeper that has accepted the laptop's new key.
func (p *Plan) replaceRoot(
	ctx context.Context, replacement Replacement, askOld, askNew homedir.Passphrase,
) (*RootResult, error) {
	remote, ok := p.member.(*Remote)
	if !ok || remote.Keeper.Addr == "" {
		return nil, problem.New(fmt.Errorf("the stolen root key still works%.0w", session.ErrNotReached),
			"a keeper must be reachable to replace the root key. If a keeper is gone for good, add --without NAME")
	}
	connect := func() (*session.Session, error) { return remote.Connect(remote.Keeper) }
	last, err := replacement.PlanLastList(ctx, connect)
	if err != nil {
		return nil, errors.Join(errRootWorks, err)
	}
	defer last.Close()
	result, err := last.Execute(ctx, askOld, askNew)
	if result == nil && last.Rotation.Stage != rootkey.Replaced {
		return nil, errors.Join(errRootWorks, err)
	}
	return result, err
}

var errRootWorks = errors.New("the trust list is in force, but the stolen root key still works")
