package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// enrollToStdout enrolls a client in a temporary home, and prints that home in the form that `enroll` reads.
func (e *env) enrollToStdout(cmd *cobra.Command, out string) error {
	if out != stdoutPath {
		return problem.New(fmt.Errorf("%w: --out takes only -", session.ErrUsage), "for a file, write --out - > FILE")
	}
	for _, flag := range []string{"json", "ssh-key", "node", "start"} {
		if cmd.Flags().Changed(flag) {
			return fmt.Errorf("%w: --out - prints a client with its key, so leave out --%s", session.ErrUsage, flag)
		}
	}
	if _, isTerminal := term.TerminalOf(e.stdout); isTerminal {
		return problem.New(fmt.Errorf("%w: --out - writes a private key, and stdout is a terminal", session.ErrUsage),
			"the invitation was not used; add a file, such as: > ci.secret")
	}
	ctx, stop := untilSignal(cmd.Context())
	defer stop()
	return e.pipeClient(func(home homedir.Home) error {
		input, err := e.readEnrollInput(ctx, home)
		if err != nil {
			return err
		}
		if input.packed != nil || input.invitation.IsShared {
			return problem.New(fmt.Errorf("%w: --out - needs the invitation of a client", session.ErrUsage),
				"the input was not used; run {}", problem.OnKeeper("secgossip invite client NAME --grant GRANT"))
		}
		if _, err := e.enrollHome(ctx, home, input.invitation, enrollFlags{out: out}, nil); err != nil {
			return err
		}
		e.addKeepersToNewClient(ctx, home, false)
		own, err := home.LoadClient(time.Now())
		if err != nil {
			return err
		}
		defer own.Key.Destroy()
		e.recordChange("client %s was enrolled", own.Name)
		line, err := formatSigner(own)
		until, _ := homedir.ClientExpiry(own, time.Now())
		fmt.Fprintf(e.stderr, "This secret of client %s ends on %s. Its line for a file of signers is:\n%s\n",
			own.Name, term.FormatDate(until), line)
		return err
	})
}
