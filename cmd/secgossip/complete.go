package main

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/secgossip"
)

// completionTimeout limits how long shell completion waits for the agent. After the timeout, completion
// offers no names and prints no error.
const completionTimeout = time.Second

// completeFrom returns a function that offers the results of list and no file names. A tab separates a result
// from its description.
func completeFrom(list func(args []string) []string) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		return list(args), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeMembers completes the first count arguments with member names. If statuses are given, it offers
// only members that have one of them.
func (e *env) completeMembers(count int, statuses ...string) cobra.CompletionFunc {
	return completeFrom(func(args []string) []string {
		if len(args) >= count {
			return nil
		}
		return e.listMemberNames(statuses...)
	})
}

// completeRevocable completes the arguments of evict and ban: an optional kind, then the name of a node or client.
func (e *env) completeRevocable() cobra.CompletionFunc {
	return completeFrom(func(args []string) []string {
		switch {
		case len(args) == 0:
			kinds := []string{
				"client\tonly the client of the name that follows", "node\tonly the host of the name that follows",
			}
			return slices.Concat(kinds, e.listMemberNames(unevictedStatuses...), e.listClientNames())
		case len(args) > 1:
			return nil
		case args[0] == "client":
			return e.listClientNames()
		case kindFlags[args[0]] == "host":
			return e.listMemberNames(unevictedStatuses...)
		}
		return nil
	})
}

var unevictedStatuses = slices.DeleteFunc(slices.Clone(cluster.Statuses), func(status string) bool {
	return status == string(secgossip.StatusEvicted)
})

// completeNodeFlag completes the value of a flag with member names.
func (e *env) completeNodeFlag(cmd *cobra.Command, flag string) {
	if err := cmd.RegisterFlagCompletionFunc(flag, completeFrom(func([]string) []string {
		return e.listMemberNames()
	})); err != nil {
		panic("internal error: " + err.Error()) // the flag does not exist
	}
}

// completeBannedNames completes an argument with banned names.
func (e *env) completeBannedNames() cobra.CompletionFunc {
	return completeFrom(func(args []string) (names []string) {
		if len(args) > 0 {
			return nil
		}
		e.callForCompletion(func(ctx context.Context, s *session.Session) error {
			answer, err := s.ListRevocations(ctx, new(secgossipv1.ListRevocationsRequest))
			names = lists.NamesWhere(answer.GetRevocations(), func(r *secgossipv1.Revocation) (string, bool) {
				return r.GetName(), secgossip.Verb(r.GetVerb()) == secgossip.VerbBan
			})
			return err
		})
		return names
	})
}

func (e *env) listMemberNames(statuses ...string) (names []string) {
	e.callForCompletion(func(ctx context.Context, s *session.Session) error {
		names = lists.NamesWhere(fetchMembers(ctx, s), func(m *secgossipv1.Member) (string, bool) {
			return m.GetName() + "\tnode, " + m.GetStatus(), len(statuses) == 0 ||
				slices.Contains(statuses, m.GetStatus())
		})
		return nil
	})
	return names
}

// listClientNames returns the clients that `pki list` shows.
func (e *env) listClientNames() (names []string) {
	home, dir, err := e.homeWithStateDir()
	if err != nil {
		return nil
	}
	tokens, err := home.IssuedTokens(dir, time.Now())
	if err != nil {
		return nil
	}
	for _, t := range tokens {
		if name := string(t.Subject) + "\tclient"; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// callForCompletion calls the agent for shell completion. It ignores errors, so that the shell just offers no names.
func (e *env) callForCompletion(f func(ctx context.Context, s *session.Session) error) {
	quick := e.copyWithTimeout(completionTimeout)
	_ = quick.callWith(context.Background(), quick.connectWithSocket, f)
}
