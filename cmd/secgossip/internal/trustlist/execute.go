package trustlist

import (
	"context"
	"errors"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

// Order holds the parameters of Plan.Execute.
type Order struct {
	Reason     string
	Passphrase homedir.Passphrase
	// BeforeChange runs after the passphrase has opened the root key. Its error stops the procedure. It may be nil.
	BeforeChange func() error
}

// Result describes a trust list that is in force.
type Result struct {
	homedir.RecoveryResult
	Spread *secgossipv1.TakeTrustListResponse
}

// Execute signs the list, sends it to the member, and waits for the nodes. The result is nil unless the member has
// accepted the list. The list is then in force, even if a later step returns an error.
func (p *Plan) Execute(ctx context.Context, order Order) (*Result, error) {
	req, isAccepted := new(secgossipv1.TakeTrustListRequest), false
	done, err := p.Sign(homedir.RecoveryOrder{
		Reason:  order.Reason,
		Promote: func(root *pki.Authority) error { return p.member.makeKeeper(root, p) },
		Deliver: func(list []byte, evictions [][]byte) error {
			if order.BeforeChange != nil {
				if err := order.BeforeChange(); err != nil {
					return err
				}
			}
			req.List, req.Revocations = list, evictions
			_, err := p.member.sendList(ctx, req)
			isAccepted = err == nil
			return err
		},
	}, order.Passphrase)
	switch {
	case !isAccepted && ctx.Err() != nil:
		return nil, problem.New(err, "the agent may have the trust list already: type the same command again")
	case !isAccepted:
		return nil, err
	case err != nil:
		err = problem.New(err, "the trust list holds. Fix this, and type the same command again")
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
	return &Result{done, spread}, errors.Join(err, confirmErr)
}
