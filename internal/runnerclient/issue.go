package runnerclient

import (
	"context"
	"errors"
	"time"

	"github.com/secgossip/secgossip/internal/link"
)

// issueTimeout is how long the runner may take to sign and to write to its disk.
const issueTimeout = 8 * time.Second

// Invitations returns the invitations that are alive, and some whose time may be over.
func (r *Runner) Invitations() []link.Invitation {
	if all := r.invitations.Load(); all != nil {
		return *all
	}
	return nil
}

// Invite has the runner take in an invitation that a client has signed.
func (r *Runner) Invite(ctx context.Context, raw []byte) error {
	_, err := r.askIssuer(ctx, func(ask uint64) link.Message { return &link.Invite{RequestID: ask, Raw: raw} })
	return err
}

// Enroll returns what the runner answers to the request of an invited host. inUse says which
// member has the name now, and is empty if none has.
func (r *Runner) Enroll(ctx context.Context, raw []byte, inUse string) (answer []byte, err error) {
	return r.askIssuer(ctx, func(ask uint64) link.Message { return &link.Enroll{RequestID: ask, Raw: raw, InUse: inUse} })
}

// Renew returns what the runner answers to a node that wants its certificate renewed.
func (r *Runner) Renew(ctx context.Context, raw []byte) (answer []byte, err error) {
	return r.askIssuer(ctx, func(ask uint64) link.Message { return &link.Renew{RequestID: ask, Raw: raw} })
}

// Exchange has the runner take in the list of another keeper, if there is one, and returns its own.
func (r *Runner) Exchange(ctx context.Context, theirs []byte) (own []byte, err error) {
	return r.askIssuer(ctx, func(ask uint64) link.Message { return &link.EnrollmentList{RequestID: ask, All: theirs} })
}

// StoreIdentity has the runner write this node's renewed certificate and credential to the home, and a
// bundle if there is one.
func (r *Runner) StoreIdentity(ctx context.Context, certificate, credential, bundle []byte) error {
	_, err := r.askIssuer(ctx, func(ask uint64) link.Message {
		return &link.StoreIdentity{RequestID: ask, Certificate: certificate, Credential: credential, Bundle: bundle}
	})
	return err
}

// ClientRenewal returns the request by which the client of the home wants to be renewed; nil if it is
// not time to.
func (r *Runner) ClientRenewal(ctx context.Context) (request []byte, err error) {
	return r.askIssuer(ctx, func(ask uint64) link.Message { return &link.RenewClient{RequestID: ask} })
}

// StoreClient has the runner write what a keeper has answered to that to the home.
func (r *Runner) StoreClient(ctx context.Context, answer []byte) error {
	_, err := r.askIssuer(ctx, func(ask uint64) link.Message { return &link.RenewClient{RequestID: ask, Answer: answer} })
	return err
}

func (r *Runner) askIssuer(ctx context.Context, question func(ask uint64) link.Message) ([]byte, error) {
	if err := r.trust.sendChanges(r.link, time.Now(), 0); err != nil { // it issues nothing to who was revoked a moment ago
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, issueTimeout)
	defer cancel()
	m, err := r.requests.askRunner(ctx, func(ask uint64) error { return r.link.Send(question(ask)) })
	if err != nil {
		return nil, err
	}
	if m.Problem != "" {
		return nil, errors.New(m.Problem)
	}
	return m.Answer, nil
}
