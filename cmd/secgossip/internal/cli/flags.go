package cli

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// FormatDefaultDuration formats a default duration for the help. It returns any other text unchanged.
func FormatDefaultDuration(text string) string {
	d, err := scalar.ParseDuration(text)
	if err != nil {
		return text
	}
	return scalar.FormatDuration(d)
}

// AddGlobalFlags adds the flags that all commands have, and turns the errors of all flags into usage errors.
func (e *Env) AddGlobalFlags(root *cobra.Command) {
	flags := root.PersistentFlags()
	flags.StringVar(&e.homeDir, "home", "", "use the identity and settings in `DIR` "+
		"(default $SECGOSSIP_HOME, else /etc/secgossip as root, else ~/.config/secgossip)")
	flags.StringVar(&e.RPCAddr, "rpc-addr", "",
		"call the agent at `[NODE@]HOST:PORT`, or a comma-separated list (default: see secgossip agents)")
	flags.BoolVar(&e.JSON, "json", false, "print the result as JSON")
	flags.DurationVar(&e.Timeout, "timeout", DefaultTimeout, "wait this long for the agent")
	root.SetFlagErrorFunc(FlagError)
}

// rotateTimeout is the default --timeout of commands that change keys on all members.
const rotateTimeout = 2 * time.Minute

// AddLongTimeout gives cmd its own --timeout flag, with rotateTimeout as the default. It sets cmd.PreRun.
func (e *Env) AddLongTimeout(cmd *cobra.Command) {
	var limit time.Duration
	cmd.Flags().DurationVar(&limit, "timeout", rotateTimeout, "wait this long for the agent")
	cmd.PreRun = func(*cobra.Command, []string) { e.Timeout = limit }
}
