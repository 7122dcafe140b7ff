package main

import "github.com/spf13/cobra"

func newUnbanCmd(e *env) *cobra.Command {
	return (&revokeCommand{e: e}).configureCmd(&cobra.Command{
		Use:     "unban [client|node] NAME",
		Short:   "Lift a ban, so that the name can be invited again",
		Example: "  secgossip unban node web-7",
	}, e.completeBannedNames())
}
