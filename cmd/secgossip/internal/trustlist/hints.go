package trustlist

import (
	"errors"
	"strings"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/pki"
)

// formatCommand returns the call of secgossip with these arguments.
func formatCommand(arguments []string) problem.Fix {
	return problem.Here("secgossip " + strings.Join(lists.Convert(arguments, shell.Quote), " "))
}

// FormatContinuation returns the command that continues an emergency.
func FormatContinuation(emergency *homedir.Emergency) problem.Fix {
	if len(emergency.Command) == 0 {
		return problem.Here("secgossip evict client NAME --since TIME --via HOST")
	}
	return formatCommand(emergency.Command)
}

// AddRepetition adds the command that repeats the eviction to the hints of err. It returns nil if err is nil.
func AddRepetition(err error, command problem.Fix) error {
	if err == nil {
		return nil
	}
	return addHint(err, problem.Do("to run the eviction again, use {}", command))
}

// replaceRepetition replaces the hints of an earlier step after the end of an emergency. A repeated command would begin
// another emergency. It returns nil if err is nil.
func replaceRepetition(err error) error {
	if err == nil {
		return nil
	}
	return problem.New(err, "the recovery has finished, and running this command again would start another recovery. "+
		"To check the result with another keeper, run {}",
		problem.Here("secgossip pki rotate --status --rpc-addr NAME@HOST:PORT"))
}

// ExplainOtherRoot adds the next steps to err, if the stolen root key has a successor that this home lacks.
func ExplainOtherRoot(err error) error {
	switch {
	case errors.Is(err, homedir.ErrOtherSuccession): // a restored home has no records, and so rotates without a list
		return addHint(err, problem.Do("if that rotation does not report that the stolen root key is retired, "+
			"the attacker still has access. In that case, "+
			"run the eviction again with the absolute time from its first plan"))
	case errors.Is(err, pki.ErrRootReplaced):
		return addHint(err,
			problem.Do("if the attacker replaced the root key, the cluster is lost; {}", homedir.NewClusterHint))
	}
	return err
}

func addHint(err error, hint problem.Fix) error {
	return problem.New(err, "{}", problem.Join("\n", session.HintOf(err), hint))
}
