package main

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/settings"
)

// completionTimeout is how long a shell waits for names after the Tab key. Without an answer it offers none, and
// nothing is printed.
const completionTimeout = time.Second

// completer offers words to a shell that completes a command line. A tab separates a word from its explanation.
type completer func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective)

// completeFrom makes a completer of a function that lists words.
func completeFrom(list func(args []string) []string) completer {
	return func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		return list(args), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeMembers offers up to count names of members, of these statuses or of any.
func (e *env) completeMembers(count int, statuses ...string) completer {
	return completeFrom(func(args []string) []string {
		if len(args) >= count {
			return nil
		}
		return e.listMemberNames(statuses...)
	})
}

// completeRevocable offers a kind, and the names of that kind or of both.
func (e *env) completeRevocable() completer {
	return completeFrom(func(args []string) []string {
		switch {
		case len(args) == 0:
			kinds := []string{"client\tonly the client of the name that follows", "node\tonly the host of the name that follows"}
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

var unevictedStatuses = slices.DeleteFunc(slices.Clone(statuses), func(status string) bool { return status == "evicted" })

// completeNodeFlag offers names of members behind a flag.
func (e *env) completeNodeFlag(cmd *cobra.Command, flag string) {
	if err := cmd.RegisterFlagCompletionFunc(flag, completeFrom(func([]string) []string { return e.listMemberNames() })); err != nil {
		panic("internal error: " + err.Error()) // there is no such flag
	}
}

// completeBanned offers the names that are banned.
func (e *env) completeBanned() completer {
	return completeFrom(func(args []string) (names []string) {
		if len(args) > 0 {
			return nil
		}
		e.askForNames(func(ctx context.Context, s *session) error {
			answer, err := s.ListRevocations(ctx, new(secgossipv1.ListRevocationsRequest))
			for _, one := range answer.GetRevocations() {
				if one.GetVerb() == "ban" {
					names = append(names, one.GetName())
				}
			}
			return err
		})
		return names
	})
}

func (e *env) listMemberNames(statuses ...string) (names []string) {
	e.askForNames(func(ctx context.Context, s *session) error {
		for _, m := range s.fetchMembers(ctx) {
			if len(statuses) == 0 || slices.Contains(statuses, m.GetStatus()) {
				names = append(names, m.GetName()+"\tnode, "+m.GetStatus())
			}
		}
		return nil
	})
	return names
}

// listClientNames returns the clients that `pki list` shows.
func (e *env) listClientNames() (names []string) {
	at, err := e.home()
	if err != nil {
		return nil
	}
	dir, err := settings.StateDirOf(at)
	if err != nil {
		return nil
	}
	tokens, err := at.IssuedTokens(dir, time.Now())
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

// askForNames calls the agent. An error means that there are no names to offer.
func (e *env) askForNames(f func(ctx context.Context, s *session) error) {
	e.timeout = completionTimeout
	_ = e.callWith(context.Background(), e.connectWithSocket, f)
}
