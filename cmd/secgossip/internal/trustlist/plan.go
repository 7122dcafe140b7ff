// Package trustlist runs the procedure after a theft. A trust list is the root key's list of the nodes that stay.
//
// The procedure has four steps:
//
//  1. [NewPlan] reads the records of one [Member], and decides which nodes stay.
//  2. [Plan.Execute] signs the list with the root key.
//  3. The member spreads the list. It becomes a keeper if no keeper stays.
//  4. An agent confirms which nodes have the list.
//
// The member is the [Local] host, or the [Remote] host of --via. If the root key is stolen too, its successor must
// then call [SignLastList].
package trustlist

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/identity/rootplan"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

// Member is the node whose records decide on a list, and whose agent gets the list first.
type Member interface {
	// readRecords returns the plan for a theft, and the values that the node stores.
	readRecords(ctx context.Context, theft homedir.Theft) (*homedir.Recovery, []*secgossipv1.Value, error)
	// checkPlan returns an error if the records of the node are no basis for a signature.
	checkPlan(plan *Plan) error
	sendList(ctx context.Context, req *secgossipv1.TakeTrustListRequest) (*secgossipv1.TakeTrustListResponse, error)
	// makeKeeper gives the node an issuing key, and startKeeper makes its agent use that key.
	makeKeeper(root *pki.Authority, plan *Plan) error
	startKeeper(ctx context.Context, plan *Plan) error
	// confirmList waits for the nodes in req. It may return an answer together with an error.
	confirmList(ctx context.Context, plan *Plan, req *secgossipv1.TakeTrustListRequest) (
		*secgossipv1.TakeTrustListResponse, error)
}

// Plan is a trust list that is not signed yet.
type Plan struct {
	*homedir.Recovery
	Lines  []rootplan.Line      // the items that the root key will sign
	Values []*secgossipv1.Value // the values that the member stores

	theft  homedir.Theft
	member Member
}

// NewPlan returns the plan for a theft. It changes nothing.
func NewPlan(ctx context.Context, member Member, theft homedir.Theft) (*Plan, error) {
	recovery, values, err := member.readRecords(ctx, theft)
	if errors.Is(err, homedir.ErrNoRecords) {
		return nil, problem.New(err, "use a host that has been a member for longer, or name the hosts that stay: "+
			"--stay NAME,NAME instead of --since")
	}
	if err != nil {
		return nil, err
	}
	lines := recovery.Describe(time.Now())
	return &Plan{Recovery: recovery, Lines: lines, Values: values, theft: theft, member: member}, nil
}

// Check returns the reason why the root key must not sign the plan, or nil.
func (p *Plan) Check() error {
	if err := p.checkStolenNodeEnds(); err != nil {
		return err
	}
	if err := p.checkKeepersAreDecided(); err != nil {
		return err
	}
	return p.member.checkPlan(p)
}

// checkStolenNodeEnds returns an error if a later node with the stolen name stays, and --stay does not name it.
func (p *Plan) checkStolenNodeEnds() error {
	name := p.theft.Name
	isNamed := func(text string) bool { return strings.Split(text, "=")[0] == string(name) }
	staysValid := func(line rootplan.Line) bool { return line.Action == rootplan.Stays && line.Name == string(name) }
	if slices.ContainsFunc(p.theft.Stay, isNamed) || !slices.ContainsFunc(p.Lines, staysValid) {
		return nil
	}
	return problem.New(
		fmt.Errorf("%w, because %s would stay valid: an earlier list has ended the former %[2]s, and this list would "+
			"only correct that list", homedir.ErrTheft, name),
		"if the new {} was stolen too, add --again. To keep it, add --stay {}", name, name)
}

// checkKeepersAreDecided returns an error if the attacker may have locked out a keeper that no flag names.
func (p *Plan) checkKeepersAreDecided() error {
	if len(p.Undecided) == 0 {
		return nil
	}
	names := strings.Join(lists.Convert(p.Undecided, func(name pki.Name) string { return string(name) }), ",")
	return problem.New(
		fmt.Errorf("%w, because an evicted keeper would return: %s", homedir.ErrTheft,
			strings.Join(lists.Convert(p.Undecided, p.describeEviction), ", ")),
		"if the attacker has evicted a keeper, add --stay {}. If you have, add --without {}", names, names)
}

func (p *Plan) describeEviction(keeper pki.Name) string {
	for _, cancelled := range p.Cancelled {
		if cancelled.Name == keeper {
			return fmt.Sprintf("%s (evicted by %s at %s: %q)", keeper, term.SafeText(string(cancelled.Keeper)),
				cancelled.Since.UTC().Format(time.RFC3339), cancelled.Reason)
		}
	}
	return string(keeper)
}

// isStaying reports whether a node with this name is on the list.
func (p *Plan) isStaying(name string) bool {
	return slices.ContainsFunc(p.Stay, func(node homedir.RecoveryIdentity) bool { return string(node.Name) == name })
}

// listKeepers returns the names of the nodes that are keepers under the list.
func (p *Plan) listKeepers() []string {
	return lists.NamesWhere(p.Stay, func(node homedir.RecoveryIdentity) (string, bool) {
		return string(node.Name), node.IsKeeper && p.HasKeeper || node.Name == p.Node && !p.HasKeeper
	})
}
