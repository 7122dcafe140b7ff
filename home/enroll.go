package home

import (
	"context"
	"errors"

	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// ErrExists is returned by Enroll if the home already has the identity. The invitation was not used then.
var ErrExists = homedir.ErrExists

// Enrollment describes the identity that Enroll has created. The home does not store Seeds and Profile.
type Enrollment struct {
	Name     string
	IsClient bool              // the identity is a client, not a node
	Seeds    []string          // for a node: addresses of members, for Start
	Profile  secgossip.Profile // for a node: timing profile of the cluster, for secgossip.Config
}

// Enroll creates the home dir from an invitation, like `secgossip enroll`. The invitation is the output of
// `secgossip invite`, and works once. If dir has a node, an invitation for a client adds that client. Enroll overwrites
// nothing, and leaves no files after an error.
//
// Unlike the command, Enroll gives a client only one agent. To survive the loss of that keeper, run
// `secgossip agents add` for the home, or pass several agents to client.Open.
//
// node is the name to request with an invitation for several hosts (`invite --hosts`). Otherwise it must be empty.
func Enroll(ctx context.Context, dir, invitation, node string) (Enrollment, error) {
	got, err := enrollHome(ctx, homedir.Home(dir), invitation, node)
	if err != nil {
		return Enrollment{}, err
	}
	if got.Identity.Kind == pki.KindClient {
		return Enrollment{Name: string(got.Identity.Name), IsClient: true}, nil
	}
	return Enrollment{Name: string(got.Identity.Name), Seeds: got.Join, Profile: secgossip.Profile(got.Profile)}, nil
}

func enrollHome(ctx context.Context, home homedir.Home, text, node string) (*enroll.Admission, error) {
	if err := home.CheckEnroll(); err != nil {
		return nil, err
	}
	invitation, err := enroll.Find([]byte(text))
	if err != nil {
		return nil, err
	}
	if err := home.CheckInvitation(invitation); err != nil {
		return nil, err
	}
	var name pki.Name
	switch {
	case invitation.IsShared:
		if name, err = pki.ParseName(node); err != nil {
			return nil, errors.Join(errors.New("an invitation for several hosts needs a host name"), err)
		}
	case node != "":
		return nil, errors.New("this invitation already contains a name: pass no host name")
	}
	hasNode, options := home.HasNodeAlone(), homedir.RedeemOptions{Name: name}
	return home.Redeem(ctx, invitation, options, func(got *enroll.Admission, issued *homedir.IssuedIdentity) error {
		if got.Identity.Kind == pki.KindClient && !hasNode && len(got.Join) == 1 {
			issued.RPCAddr = got.Keeper + "@" + got.Join[0]
		}
		return nil
	})
}
