package trustlist

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// LastList is the trust list that the successor of a stolen root key signs.
type LastList struct {
	Home    homedir.Home
	Stolen  *homedir.StolenRoot
	Connect func() (*session.Session, error) // loads the home's client again
}

// RepeatHint names the command that continues after the theft of a laptop.
const RepeatHint = "run `secgossip evict client NAME --since TIME --via HOST` with the name of this home's client"

// RemoveEvicted takes the nodes off the list that were evicted since the first list, and returns their names. The last
// list ends all evictions, so these nodes would otherwise return. It returns an error if another list is in force.
func (l LastList) RemoveEvicted(ctx context.Context, s *session.Session) (names []string, err error) {
	answer, err := rpc.CallWithTimeout(ctx, s.Timeout, s.ListRevocations, new(secgossipv1.ListRevocationsRequest))
	if err != nil {
		return nil, err
	}
	if l.Stolen.HasOtherList(s.Operator.Trust) {
		return nil, problem.New(errors.New("another trust list is in force, and the stolen root key still works"),
			"the thief may have signed that list; "+RepeatHint)
	}
	l.Stolen.Nodes = slices.DeleteFunc(l.Stolen.Nodes, func(node homedir.ListedNode) bool {
		isEvicted := slices.ContainsFunc(answer.GetRevocations(), func(r *secgossipv1.Revocation) bool {
			return r.GetVerb() != "unban" && node.Matches(r.GetName(), r.GetPrincipalKey())
		})
		if isEvicted {
			names = append(names, string(node.Name))
		}
		return isEvicted
	})
	return names, nil
}

// Sign signs the list with the new root key, after the replacement. It waits for the nodes in waitFor, and returns
// the nodes that have not confirmed. It returns an error if an identity or a list remains that the plan did not show.
func (l LastList) Sign(
	ctx context.Context, s *session.Session, next *homedir.Succession, waitFor []string,
) (missing []string, err error) {
	list, err := next.SignLastList(l.Stolen, func(list []byte) error {
		_, err := callWithList(ctx, s, &secgossipv1.TakeTrustListRequest{List: list})
		return err
	})
	if err != nil {
		return nil, problem.New(
			fmt.Errorf("the root key is new, but identities that the thief has just made may work: %w", err), RepeatHint)
	}
	err = session.Use(l.Connect, func(s *session.Session) error {
		spread, err := callWithList(ctx, s, &secgossipv1.TakeTrustListRequest{List: list, WaitFor: waitFor})
		if err != nil {
			return err
		}
		missing = slices.Concat(spread.GetMissing(), spread.GetOlder())
		return l.checkRemainders(ctx, s)
	})
	if err != nil {
		return missing, err
	}
	return missing, l.Home.RemoveStolenRoot()
}

// checkRemainders returns an error if the agent accepts another list, keeper or client than those of the plan.
func (l LastList) checkRemainders(ctx context.Context, s *session.Session) error {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	revocations, err := s.ListRevocations(ctx, new(secgossipv1.ListRevocationsRequest))
	if err != nil {
		return err
	}
	members, err := s.ListMembers(ctx, new(secgossipv1.ListMembersRequest))
	if err != nil {
		return err
	}
	enrolled, err := s.ListEnrollments(ctx, new(secgossipv1.ListEnrollmentsRequest))
	// Only an upgraded keeper lists clients.
	if code := connect.CodeOf(err); err != nil && code != connect.CodeFailedPrecondition &&
		code != connect.CodeUnimplemented {
		return err
	}
	others := l.findRemainders(revocations.GetTrustList(), members.GetMembers(), enrolled.GetEnrollments(),
		s.Operator.Name)
	if len(others) == 0 {
		return nil
	}
	return problem.New(
		fmt.Errorf("the root key is new, but the plan did not show these: %s",
			term.SafeText(strings.Join(others, ", "))),
		"the thief may be root on a keeper. Evict that keeper with {}, and repeat this command",
		problem.Here("secgossip evict NAME --since TIME --via HOST"))
}

func (l LastList) findRemainders(
	list *secgossipv1.TrustList, members []*secgossipv1.Member, enrolled []*secgossipv1.Enrollment, own pki.Name,
) (others []string) {
	if len(list.GetIds()) != 1 {
		others = append(others, "another trust list")
	}
	for _, m := range members {
		if m.GetStatus() == string(secgossip.StatusAlive) &&
			l.Stolen.FindNode(m.GetName(), m.GetPrincipalKey()) == nil {
			others = append(others, "node "+m.GetName())
		}
	}
	for _, e := range enrolled {
		if e.GetClient() && !e.GetRevoked() && e.GetName() != string(own) {
			others = append(others, "client "+e.GetName())
		}
	}
	return others
}
