package setupcmd

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/prompt"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/problem"
)

// confirmHosts asks at a terminal whether `invite client NAME` without --grant should invite hosts. The person who
// receives such an invitation would get the gossip key. A script gets no question.
func confirmHosts(ctx context.Context, e *cli.Env, names []string) error {
	_, hasKeyboard := term.TerminalOf(e.Stdin)
	_, hasScreen := term.TerminalOf(e.Stderr)
	if !hasKeyboard || !hasScreen {
		return nil
	}
	fmt.Fprintf(e.Stderr, "Invite %d hosts instead of a client? [y/N] ", len(names))
	answer, _ := bufio.NewReader(prompt.CancelableReader(ctx, e.Stdin)).ReadString('\n') // no answer means no
	if answer := strings.ToLower(strings.TrimSpace(answer)); answer == "y" || answer == "yes" {
		return nil
	}
	return problem.New(fmt.Errorf("%w: no invitation was created", session.ErrUsage),
		"to invite a client, run {}", problem.Here("secgossip invite client {1} --grant GRANT", names[1]))
}
