package main

import "github.com/spf13/cobra"

func newBanCmd(e *env) *cobra.Command {
	return (&revokeCommand{e: e}).configureCmd(&cobra.Command{
		Use:     "ban [client|node] NAME",
		Short:   "Lock out a host or client and block its name",
		Example: "  secgossip ban node web-7",
	}, e.completeRevocable())
}
