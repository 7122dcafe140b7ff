// Package recovery decides which nodes stay in the cluster after the theft of a keeper. A keeper is a host that issues
// certificates.
//
// NewPlan compares the time that the operator names with the records of this host (package firstseen). The Plan holds the
// trust list for the root key to sign, and the identities that the list ends. Dates in identities and revocations are never
// used for this, because the attacker chooses them.
package recovery

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/firstseen"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Theft holds the operator's statement about a theft. It has either Since or Stay.
type Theft struct {
	Name  pki.Name  // the stolen node
	Since time.Time // the last time at which it was certainly safe
	Stay  []string  // the nodes that stay, each as NAME or NAME=KEY with the start of its key's digest

	Own *pki.Credential // the node of this host
}

// Plan holds the trust list after a theft, and its consequences.
type Plan struct {
	Stay  []Identity // by name
	Ended []Identity // the newest first, without the stolen node
	Bans  []Identity // names whose bans end

	IsCorrection bool // an earlier list has ended the stolen node
	EndsClients  bool // the mark changes, which ends all clients
	HasKeeper    bool // a keeper stays

	List      pki.TrustList
	Evictions []wire.Revocation // for the root key to sign under the list
}

// Identity is a node or client in a Plan.
type Identity struct {
	Kind     pki.Kind
	Name     pki.Name
	Key      [32]byte
	Since    time.Time // when this host first verified it
	IsKeeper bool
	Why      string // why a node ends
}

var (
	// ErrTheft is returned if the statement of the operator does not fit the records of this host.
	ErrTheft = errors.New("no trust list was signed")

	// ErrNoRecords is returned if the records of this host cannot decide which nodes stay. It wraps ErrTheft.
	ErrNoRecords = fmt.Errorf("%w", ErrTheft)
)

// planner holds the state of NewPlan.
type planner struct {
	Theft
	Plan
	trust   *pki.Trust
	records firstseen.Records
	now     time.Time

	nodes     []*node                // the oldest first
	evictions []firstseen.Revocation // those that the attacker has not signed
}

// node is a node that this host has verified.
type node struct {
	firstseen.Identity
	credential *pki.Credential
	wasMember  bool                  // at the time of Theft.Since
	evicted    *firstseen.Revocation // nil: it was not
	stays      bool
}

// NewPlan returns the plan for a theft. trust holds the issuers and trust lists of this host. Errors wrap ErrTheft.
func NewPlan(theft Theft, trust *pki.Trust, records firstseen.Records, now time.Time) (*Plan, error) {
	p := &planner{Theft: theft, trust: trust, records: records, now: now}
	switch {
	case theft.Name == theft.Own.Name:
		return nil, fmt.Errorf("%w: this host is %s; run the command on another host", ErrTheft, theft.Name)
	case theft.Since.IsZero() == (len(theft.Stay) == 0):
		return nil, fmt.Errorf("%w: name either a time or the nodes that stay", ErrTheft)
	case theft.Since.After(now):
		return nil, fmt.Errorf("%w: %s is in the future", ErrTheft, formatTime(theft.Since))
	case !theft.Since.IsZero() && theft.Since.Before(records.Began):
		return nil, fmt.Errorf("%w: this host has records only since %s", ErrNoRecords, formatTime(records.Began.Add(time.Second)))
	}
	for _, one := range records.Identities {
		if credential, err := trust.ReadVerified(one.Credential); err == nil {
			p.nodes = append(p.nodes, &node{Identity: one, credential: credential})
		}
	}
	choose := p.chooseByTime
	if theft.Since.IsZero() {
		choose = p.chooseByName
	}
	for _, step := range []func() error{p.endStolen, choose} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	p.endIssuers()
	p.describe()
	return &p.Plan, nil
}

// isCurrent reports whether a record may matter. An identity or revocation that ended after an earlier theft never does.
func (p *planner) isCurrent(endedBy pki.ListMark) bool {
	return endedBy == pki.ListMark{} || p.IsCorrection && endedBy == p.trust.ListMark()
}

// isInvitedSince reports whether a node was invited under the list that this plan corrects.
func (p *planner) isInvitedSince(n *node) bool {
	return p.IsCorrection && p.trust.IsMarked(n.credential) && p.trust.CheckListed(n.credential) == nil
}

func (p *planner) isOwn(n *node) bool {
	return n.Name == p.Own.Name && p.Own.SigningKey.Equal(n.credential.SigningKey)
}

func (n *node) isKeeper() bool { return n.credential.HasRole(pki.RoleKeeper) }

func (n *node) issued() time.Time { return n.credential.NotBefore.Add(pki.Backdate) }

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// stayingNode returns the node of a name that stays, or nil.
func (p *planner) stayingNode(name pki.Name) *node {
	if i := slices.IndexFunc(p.nodes, func(n *node) bool { return n.stays && n.Name == name }); i >= 0 {
		return p.nodes[i]
	}
	return nil
}
