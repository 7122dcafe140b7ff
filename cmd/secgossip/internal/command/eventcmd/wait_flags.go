package eventcmd

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file decides whether a command waits for jobs, and for how long.

const (
	doneWord = "done"

	// bareWait is the text that --wait receives without "=".
	bareWait = "default"
)

// waitFlag is the value of `event --wait`.
type waitFlag struct {
	text  string
	limit time.Duration // zero for a wait that lasts as long as the jobs
}

// Set implements pflag.Value. It accepts DURATION, done and done:DURATION.
func (w *waitFlag) Set(text string) error {
	text = scalar.NormalizeName(text)
	if text == bareWait || text == doneWord {
		*w = waitFlag{text: text}
		return nil
	}
	limit, err := scalar.ParseDuration(strings.TrimPrefix(text, doneWord+":"))
	if err != nil {
		return err
	}
	if limit < time.Millisecond || limit > outcome.MaxRunTime {
		return fmt.Errorf("%v: must be between 1ms and %s", limit, scalar.FormatDuration(outcome.MaxRunTime))
	}
	*w = waitFlag{text: text, limit: limit}
	return nil
}

// String implements pflag.Value.
func (w *waitFlag) String() string { return w.text }

// isBare reports whether the flag has no "=", so that the next argument may have been meant as its value.
func (w *waitFlag) isBare() bool { return w.text == bareWait }

// Type implements pflag.Value.
func (*waitFlag) Type() string { return "string" }

func addNoWaitFlag(cmd *cobra.Command) {
	cmd.Flags().Bool("no-wait", false, "return when the agent has accepted it, without waiting for the jobs")
}

// decideWait reports whether a command waits for its jobs. isByDefault applies if no flag decides. waitFlags are the
// flags that ask for a wait.
func decideWait(cmd *cobra.Command, isByDefault bool, waitFlags ...string) (bool, error) {
	flags := cmd.Flags()
	hasNoWait, _ := flags.GetBool("no-wait") // addNoWaitFlag has defined it
	for _, name := range waitFlags {
		switch flag := flags.Lookup(name); {
		case !flag.Changed:
		case flag.Value.String() == "false":
			isByDefault = isByDefault && name != "wait"
		case hasNoWait:
			return false, fmt.Errorf("%w: --no-wait cannot be used with --%s", session.ErrUsage, name)
		default:
			return true, nil
		}
	}
	return isByDefault && !hasNoWait && !isInHandler(), nil
}

// isInHandler reports whether a handler of secgossip or of Serf has started this command. A handler has 30 s by
// default, and other jobs queue behind it.
func isInHandler() bool { return os.Getenv("SERF_EVENT") != "" }
