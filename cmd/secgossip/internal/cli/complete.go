package cli

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/parse/pattern"
)

// completionTimeout limits how long shell completion waits for the agent. After the timeout, completion
// offers no names and prints no error.
const completionTimeout = time.Second

// plainCompletion matches a name with an optional description. Threat C12: the agent supplies both. Bash inserts the
// common prefix of several names without quotes, and cobra's script evaluates the line at the next Tab.
var plainCompletion = pattern.New(`^[a-z0-9][a-z0-9.-]*(\t[a-z ,]*)?$`)

// CompleteFrom returns a function that offers the results of list and no file names. A tab separates a result
// from its description. The function omits results that are not plain names.
func CompleteFrom(list func(args []string) []string) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		isUnsafe := func(result string) bool { return !plainCompletion().MatchString(result) }
		return slices.DeleteFunc(list(args), isUnsafe), cobra.ShellCompDirectiveNoFileComp
	}
}

// CompleteMembers completes the first count arguments with member names. If statuses are given, it offers
// only members that have one of them.
func (e *Env) CompleteMembers(count int, statuses ...string) cobra.CompletionFunc {
	return CompleteFrom(func(args []string) []string {
		if len(args) >= count {
			return nil
		}
		return e.ListMemberNames(statuses...)
	})
}

// CompleteNodeFlag completes the value of a flag with member names.
func (e *Env) CompleteNodeFlag(cmd *cobra.Command, flag string) {
	if err := cmd.RegisterFlagCompletionFunc(flag, CompleteFrom(func([]string) []string {
		return e.ListMemberNames()
	})); err != nil {
		panic("internal error: " + err.Error()) // the flag does not exist
	}
}

// ListMemberNames returns completions for the members that have one of the statuses, or for all members.
func (e *Env) ListMemberNames(statuses ...string) (names []string) {
	e.CallForCompletion(func(ctx context.Context, s *session.Session) error {
		names = lists.NamesWhere(cluster.FetchMembers(ctx, s), func(m *secgossipv1.Member) (string, bool) {
			return m.GetName() + "\thost, " + m.GetStatus(), len(statuses) == 0 ||
				slices.Contains(statuses, m.GetStatus())
		})
		return nil
	})
	return names
}

// CallForCompletion calls the agent for shell completion. It ignores errors, so that the shell just offers no names.
func (e *Env) CallForCompletion(f func(ctx context.Context, s *session.Session) error) {
	quick := e.CopyWithTimeout(completionTimeout)
	_ = quick.CallWith(context.Background(), quick.ConnectWithSocket, f)
}
