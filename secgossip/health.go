package secgossip

import (
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/health"
	"github.com/secgossip/secgossip/secgossip/internal/problems"
)

// ShutOut is the error of a node that the others do not accept as a member. It wraps
// pki.ErrRevoked, pki.ErrNotListed, pki.ErrExpired, pki.ErrNotYetValid, ErrReplaced or ErrNotLetIn. Its method Hint
// returns the next step, for the operator.
type ShutOut = health.ShutOut

var (
	// ErrReplaced says that the name of this node was issued again, and that another host uses
	// it.
	ErrReplaced = health.ErrReplaced

	// ErrNotLetIn says that members do not let this node in, without saying why.
	ErrNotLetIn = health.ErrRefused
)

// Authorities returns what signs certificates in this cluster: the root, and the issuer of each
// keeper.
func (n *Node) Authorities() []pki.Description { return n.health.Authorities() }

// StillAccepted returns the keepers that were revoked and whose issuing CAs some members go on to accept, and these
// members: they run the first release.
func (n *Node) StillAccepted() (keepers, by []string) { return n.health.StillAccepted() }

// ShutOut says why the others do not accept this node as a member, nil if they do, as far as it
// is known.
func (n *Node) ShutOut() *ShutOut { return n.health.ShutOut() }

// Problem is something that an operator should mend. String names the hosts and the problem, and
// Step the hosts and the next step.
//
//	Nodes      []string  the hosts that have it; none: the cluster, or this host alone
//	What       string
//	Cause      string    how it comes about; empty if that is not known here
//	Next       string    the next step
//	Severity   Severity
//	Kind       ProblemKind
//	Since      time.Time
//	Unanswered bool      members do not answer, and nothing else is known to be wrong
type Problem = problems.Problem

// Severity says how urgent a problem is.
type Severity = problems.Severity

// The severities, the most urgent first.
const (
	SeverityCritical = problems.Critical // somebody must act
	SeverityWarning  = problems.Warning  // it can wait
	SeverityAdvice   = problems.Advice   // nothing is broken
)

// Severities are all of them.
var Severities = problems.Severities

// ProblemKind says what part of a cluster a problem is about: one of ProblemKinds.
type ProblemKind = problems.Kind

// The kinds of problems that a program around a node may find.
const (
	KindOther    = problems.Other
	KindHandlers = problems.Handlers
	KindSecurity = problems.Security
)

// ProblemKinds are all kinds.
var ProblemKinds = problems.Kinds

// ListProblems returns what an operator should mend, the most urgent first: on this host, in the cluster, and on
// other hosts, which report it.
func (n *Node) ListProblems() []Problem { return n.health.List() }

// Problems returns the texts of problems, each with the next step, without those that other methods tell, such as
// a member that failed. ListProblems returns all.
func (n *Node) Problems() map[string]string {
	next, _ := n.health.Info()
	return next
}
