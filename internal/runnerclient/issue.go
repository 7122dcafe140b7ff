package runnerclient

import (
	"context"
	"errors"
	"time"

	"github.com/secgossip/secgossip/internal/link"
)

// issueTimeout is how long the runner may take to sign and store the answer to a request.
const issueTimeout = 8 * time.Second

// Invitations returns the latest list of invitations from the runner. Some may have expired since.
func (r *Runner) Invitations() []link.Invitation {
	if all := r.invitations.Load(); all != nil {
		return *all
	}
	return nil
}

// Invite passes a client's signed invitation to the runner, which verifies and stores it.
func (r *Runner) Invite(ctx context.Context, raw []byte) error {
	_, err := r.askIssuer(ctx, func(ask uint64) link.Message { return &link.Invite{RequestID: ask, Raw: raw} })
	return err
}

// Enroll passes the request of an invited host to the runner and returns the answer. inUse describes the
// member that has the requested name, and is empty if the name is free.
func (r *Runner) Enroll(ctx context.Context, raw []byte, inUse string) (answer []byte, err error) {
	return r.askIssuer(ctx, func(ask uint64) link.Message { return &link.Enroll{RequestID: ask, Raw: raw, InUse: inUse} })
}

// Renew passes a request for a certificate renewal to the runner and returns the answer.
func (r *Runner) Renew(ctx context.Context, raw []byte) (answer []byte, err error) {
	return r.askIssuer(ctx, func(ask uint64) link.Message { return &link.Renew{RequestID: ask, Raw: raw} })
}

// Exchange passes another keeper's enrollment list to the runner and returns the merged list. theirs may be
// empty.
func (r *Runner) Exchange(ctx context.Context, theirs []byte) (own []byte, err error) {
	return r.askIssuer(ctx, func(ask uint64) link.Message { return &link.EnrollmentList{RequestID: ask, All: theirs} })
}

// StoreIdentity asks the runner to write this node's renewed certificate and credential to the home. bundle
// is optional.
func (r *Runner) StoreIdentity(ctx context.Context, certificate, credential, bundle []byte) error {
	_, err := r.askIssuer(ctx, func(ask uint64) link.Message {
		return &link.StoreIdentity{RequestID: ask, Certificate: certificate, Credential: credential, Bundle: bundle}
	})
	return err
}

// ClientRenewal returns the renewal request of the client in the home, or nil if no renewal is due.
func (r *Runner) ClientRenewal(ctx context.Context) (request []byte, err error) {
	return r.askIssuer(ctx, func(ask uint64) link.Message { return &link.RenewClient{RequestID: ask} })
}

// StoreClient asks the runner to store a keeper's answer to the request from ClientRenewal.
func (r *Runner) StoreClient(ctx context.Context, answer []byte) error {
	_, err := r.askIssuer(ctx, func(ask uint64) link.Message { return &link.RenewClient{RequestID: ask, Answer: answer} })
	return err
}

func (r *Runner) askIssuer(ctx context.Context, question func(ask uint64) link.Message) ([]byte, error) {
	if err := r.trust.sendChanges(r.link, time.Now(), 0); err != nil { // so that a just revoked identity gets no certificate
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
