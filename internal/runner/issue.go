package runner

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/issuer"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/pki"
)

// A keeper is a node that enrolls hosts. Its runner holds the issuing key and signs certificates for the
// requests that the network process forwards. Package issuer authorizes each request by its signatures and
// does not trust the network process.

const (
	// issueQueue is the maximum number of requests that wait for the issuer.
	issueQueue = 64
	// issueWorkers is the number of requests that are processed concurrently. Requests mostly wait for the
	// disk, and concurrent requests share its writes.
	issueWorkers = 16
)

// issuerService holds the issuer of a keeper and its queue of requests.
type issuerService struct {
	home        home.Home
	unlock      home.Unlock
	trust       *pki.Trust
	invitations string // path of the invitations file

	issuer   atomic.Pointer[issuer.Issuer] // nil if this node is not a keeper or the key cannot be opened
	openCh   chan struct{}                 // closed when issuer is set
	requests chan link.Message
	logger   *slog.Logger

	sendMu   sync.Mutex           // ensures that the newest invitation list is sent last
	mu       sync.Mutex           // guards loggedAt
	loggedAt map[string]time.Time // time of the latest logExpiredRenewal record per node
}

// newIssuerService returns the issuerService of a home. It opens the issuing key if the host is a keeper.
func newIssuerService(at home.Home, unlock home.Unlock, trust *pki.Trust, invitations string, logger *slog.Logger) *issuerService {
	i := &issuerService{
		home: at, unlock: unlock, trust: trust, invitations: invitations, logger: logger,
		openCh: make(chan struct{}), requests: make(chan link.Message, issueQueue), loggedAt: make(map[string]time.Time),
	}
	i.openIssuer()
	return i
}

// openIssuer opens the issuing key, if the home has such a key and it is not open yet. It runs at startup and
// at each reload. It only logs an error, because the host can be a member without the key.
func (i *issuerService) openIssuer() {
	if i.issuer.Load() != nil || !i.home.HasIssuer() {
		return
	}
	by, err := i.home.LoadIssuer(i.unlock, i.trust)
	if err != nil {
		i.logger.Error("cannot open the issuer's key: this keeper cannot invite hosts", "error", err)
		return
	}
	opened := issuer.New(by, i.invitations, time.Now)
	if err := opened.LoadError(); err != nil {
		i.logger.Warn("invitations from before this start cannot be used: make them again", "error", err)
	}
	i.issuer.Store(opened)
	close(i.openCh)
}

// destroyIssuer erases the issuer's key from memory.
func (i *issuerService) destroyIssuer() {
	if opened := i.issuer.Load(); opened != nil {
		opened.Destroy()
	}
}

// queueRequest queues a request for the issuer. If there is no issuer or the queue is full, it sends an error
// reply.
func (i *issuerService) queueRequest(l *link.Link, ask uint64, m link.Message) error {
	problem := "this node is not a keeper, or its issuer's key cannot be opened"
	if i.issuer.Load() != nil {
		select {
		case i.requests <- m:
			return nil
		default:
			problem = "the issuer is overloaded: try again"
		}
	}
	return l.Send(&link.IssuerReply{RequestID: ask, Problem: problem})
}

// serve waits until the issuer is open, and then answers queued requests until ctx ends.
func (i *issuerService) serve(ctx context.Context, l *link.Link) {
	select {
	case <-ctx.Done():
		return
	case <-i.openCh:
	}
	i.sendInvitations(l)
	var workers sync.WaitGroup
	for range issueWorkers {
		workers.Go(func() { i.issueRequests(ctx, l) })
	}
	workers.Wait()
}

func (i *issuerService) issueRequests(ctx context.Context, l *link.Link) {
	for {
		var answer *link.IssuerReply
		select {
		case <-ctx.Done():
			return
		case m := <-i.requests:
			switch m := m.(type) {
			case *link.Invite:
				answer = i.inviteAtIssuer(l, m)
			case *link.Enroll:
				answer = i.enrollRequester(l, m)
			case *link.Renew:
				answer = i.renewRequester(m)
			case *link.EnrollmentList:
				answer = i.exchangeEnrollments(m)
			}
		}
		if err := l.Send(answer); err != nil && !errors.Is(err, link.ErrClosed) {
			i.logger.Error("cannot answer a request to the issuer", "error", err)
		}
	}
}

func (i *issuerService) inviteAtIssuer(l *link.Link, m *link.Invite) *link.IssuerReply {
	if err := i.issuer.Load().Invite(m.Raw); err != nil {
		return refusedMessage(m.RequestID, err)
	}
	i.sendInvitations(l) // before the reply, so that the invitation works at once
	return &link.IssuerReply{RequestID: m.RequestID}
}

func (i *issuerService) enrollRequester(l *link.Link, m *link.Enroll) *link.IssuerReply {
	answer, err := i.issuer.Load().Enroll(m.Raw, m.InUse)
	if answer != nil && len(answer.Chain) > 0 {
		i.sendInvitations(l) // the use count of the invitation has changed
	}
	if err != nil {
		i.logger.Warn("an invited host was refused", "error", err)
	}
	if answer == nil {
		return refusedMessage(m.RequestID, err)
	}
	return issuedMessage(m.RequestID, answer)
}

func (i *issuerService) renewRequester(m *link.Renew) *link.IssuerReply {
	renewed, err := i.issuer.Load().Renew(m.Raw)
	if err != nil {
		return refusedMessage(m.RequestID, err)
	}
	if !renewed.ExpiredAt.IsZero() {
		i.logExpiredRenewal(string(renewed.Name), renewed.ExpiredAt, renewed.Detail)
	}
	return issuedMessage(m.RequestID, &renewed.Answer)
}

// exchangeEnrollments merges the enrollment list of another keeper and replies with the complete local list.
func (i *issuerService) exchangeEnrollments(m *link.EnrollmentList) *link.IssuerReply {
	byCommands, err := i.home.TokensByCommands(time.Now())
	if err != nil {
		i.logger.Warn("cannot read the list of clients that were issued by commands on this host", "error", err)
	}
	all, err := i.issuer.Load().Exchange(m.All, byCommands)
	if err != nil {
		return refusedMessage(m.RequestID, err)
	}
	return &link.IssuerReply{RequestID: m.RequestID, Answer: all}
}

// logExpiredRenewal logs the renewal request of a node whose certificate had expired. refused is the reason
// for a refusal, or empty. It logs at most once per minute and node, because the node can repeat the request
// without limit.
func (i *issuerService) logExpiredRenewal(node string, ended time.Time, refused string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(i.loggedAt, func(_ string, said time.Time) bool { return now.Sub(said) >= time.Minute })
	if !i.loggedAt[node].IsZero() {
		return
	}
	i.loggedAt[node] = now
	logger := i.logger.With("node", node, "until", ended)
	if refused != "" {
		logger.Warn("cannot renew the expired certificate of a node", "reason", refused)
		return
	}
	logger.Info("expired certificate of a node renewed")
}

// issuedMessage returns a reply that contains the encoded answer.
func issuedMessage(ask uint64, answer interface{ Append([]byte) ([]byte, error) }) *link.IssuerReply {
	raw, err := answer.Append(nil)
	if err != nil {
		return refusedMessage(ask, err)
	}
	return &link.IssuerReply{RequestID: ask, Answer: raw}
}

// refusedMessage returns a reply that contains err.
func refusedMessage(ask uint64, err error) *link.IssuerReply {
	return &link.IssuerReply{RequestID: ask, Problem: link.Text(err.Error(), link.MaxText)}
}

// sendInvitations sends the valid invitations to the network process. That process silently closes the
// connections of hosts with other invitations.
func (i *issuerService) sendInvitations(l *link.Link) {
	i.sendMu.Lock()
	defer i.sendMu.Unlock()
	m := new(link.Invitations)
	for _, guest := range i.issuer.Load().OpenInvitations() {
		m.All = append(m.All, link.Invitation{
			PreambleKey: guest.PreambleKey, Keeper: guest.KeeperKey, Host: guest.HostKey, Client: guest.IsClient(), Name: guest.Name, Ends: guest.Ends.Unix(),
			MayReplace: guest.MayReplace, Hosts: guest.Hosts, Used: guest.UseCount, By: guest.Inviter, Mark: guest.Mark,
		})
	}
	if len(m.All) == 0 {
		return // the network process expires the earlier invitations itself
	}
	if err := l.Send(m); err != nil && !errors.Is(err, link.ErrClosed) {
		i.logger.Error("cannot send the invitations to the network process", "error", err)
	}
}
