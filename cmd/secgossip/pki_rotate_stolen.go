package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/rootkey"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/trustlist"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// showLastList states which identities the rotation of a stolen root key will end.
func (r *rootRotation) showLastList(ctx context.Context, s *session.Session, home homedir.Home) error {
	evicted, err := r.lastList(home).RemoveEvicted(ctx, s)
	if err != nil {
		return err
	}
	if len(evicted) > 0 {
		r.e.warn("these hosts were evicted after the trust list, and stay out: {}", strings.Join(evicted, ", "))
	}
	if r.askNew == nil { // otherwise the plan of the trust list has shown this
		names := lists.Convert(r.Stolen.Nodes, func(node homedir.ListedNode) string { return string(node.Name) })
		fmt.Fprintf(r.e.stderr, "This rotation ends a theft. The new root key will keep only these hosts: %s. "+
			"All other hosts, clients, values and bans end.\n", strings.Join(names, ", "))
	}
	return nil
}

func (r *rootRotation) lastList(home homedir.Home) trustlist.LastList {
	return trustlist.LastList{Home: home, Stolen: r.Stolen, Connect: r.connect}
}

// endStolenRoot signs the last trust list, if the new root key has replaced the stolen key.
func (r *rootRotation) endStolenRoot(
	ctx context.Context, s *session.Session, home homedir.Home, next *homedir.Succession,
	members []rootkey.Member, missing []string,
) (*rootView, error) {
	if r.Stage != rootkey.Replaced {
		return newRootView(next.Trust, members, missing), problem.New(
			fmt.Errorf("the stolen root key still works, because %w: %s",
				session.ErrNotReached, strings.Join(missing, ", ")),
			"repeat the command when they are back, or run {}. A keeper that you skip must be issued again",
			problem.Here("secgossip pki rotate --without {1}", strings.Join(missing, ",")))
	}
	if r.Stolen.IsNewestIn(next.Trust) {
		return nil, problem.New(errors.New("this rotation began before the theft, so the thief has its key too"),
			"run {} with the passphrase of that key", problem.Here("secgossip pki rotate"))
	}
	done := lists.NamesWhere(members, func(m rootkey.Member) (string, bool) { return m.Node, m.IsDone() })
	missing, err := r.lastList(home).Sign(ctx, s, next, done)
	if err != nil {
		return nil, err
	}
	missing = append(missing, lists.NamesWhere(members, func(m rootkey.Member) (string, bool) {
		return m.Node, !m.IsDone() && !slices.Contains(r.SkippedNodes, m.Node)
	})...)
	missing = lists.Convert(missing, term.SafeText)
	return newRootView(next.Trust, members, missing), newFollowersError(missing)
}

// addStolenRootWarning adds a warning to v if this home has not finished the replacement of a stolen root key.
func (e *env) addStolenRootWarning(v *cluster.Health) {
	home, err := e.home()
	if err != nil {
		return // the session has reported that
	}
	if stolen, _ := home.ReadStolenRoot(); stolen != nil { // `pki rotate` reports a damaged file
		v.Warnings = slices.Insert(v.Warnings, 0, doctor.NewStatusFinding(problem.RootStolen.New()))
	}
}
