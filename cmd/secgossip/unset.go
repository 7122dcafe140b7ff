package main

import (
	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/rpcauth"
)

func newUnsetCmd(e *env) *cobra.Command {
	return &cobra.Command{
		Use:     "unset NAME",
		Short:   "Remove a value, without undoing its work",
		Example: "  secgossip unset deploy",
		Args:    usageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := rpcauth.ValueRequest{Name: args[0], Unset: true}
			return e.changeValue(cmd.Context(), e.connect, req, handlerWait{})
		},
	}
}
