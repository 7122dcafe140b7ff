package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/rpcauth"
)

func newLeaveCmd(e *env) *cobra.Command {
	return &cobra.Command{
		Use:     "leave",
		Short:   "Remove this host from the cluster permanently",
		Example: "  secgossip leave",
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.explainLeave(e.callAgent(cmd.Context(), func(ctx context.Context, s *session) error {
				unreached := s.listMembersIfCutOff(ctx)
				if err := s.LeaveAndStop(ctx); err != nil {
					return err
				}
				e.recordChange("the agent has left and stopped")
				if len(unreached) == 0 {
					e.printText("Graceful leave complete")
				}
				return cmp.Or(e.printJSON(map[string]bool{"leaving": true}),
					silentNodesError(unreached, "the agent has stopped, and other hosts count it as failed: run `other: secgossip force-leave NODE` on a host with a client"))
			}))
		},
	}
}

// listMembersIfCutOff returns the failed members if the agent reaches no member, because then no host learns that the agent leaves.
// It returns nil if the client may not list the members.
func (s *session) listMembersIfCutOff(ctx context.Context) (failed []string) {
	if !s.isGranted(rpcauth.MembersRead) {
		return nil
	}
	live := 0
	for _, m := range s.fetchMembers(ctx) {
		if m.GetStatus() == "failed" {
			failed = append(failed, safeText(m.GetName()))
		} else if isLive(m.GetStatus()) {
			live++
		}
	}
	if live > 1 { // the count includes the agent's own node
		return nil
	}
	return failed
}

// explainLeave adds instructions for a host that has no client, which is the default after enrollment.
func (e *env) explainLeave(err error) error {
	at, unnamed := e.home()
	if !errors.Is(err, homedir.ErrMissing) || unnamed != nil || !at.HasNodeAlone() {
		return err
	}
	return &homedir.Problem{
		Err:  fmt.Errorf("this command needs a client, and this host has none: %w", err),
		Next: "stop the agent here: `systemctl stop secgossip`. Some seconds later, on the host of a client: `other: secgossip force-leave NODE`",
	}
}
