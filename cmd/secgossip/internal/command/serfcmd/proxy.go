package serfcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/prompt"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/host/errno"
	"github.com/secgossip/secgossip/internal/parse/textfile"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/internal/serf"
	"github.com/secgossip/secgossip/internal/serf/proxy"
)

// proxyView is the JSON output of `serf-proxy`.
type proxyView struct {
	Listen string   `json:"listen"`
	Agent  string   `json:"agent"`
	Allow  []string `json:"allow"`
}

// NewSerfProxyCmd returns the command `serf-proxy`.
func NewSerfProxyCmd(e *cli.Env) *cobra.Command {
	var listen, keyFile string
	allow := []string{}
	cmd := &cobra.Command{
		Use:   "serf-proxy",
		Short: "Let programs written for Serf call the agent",
		Example: `  # Let programs that know the auth key read and fire events
  secgossip serf-proxy --home /etc/serf-proxy --allow event --auth-key-file /etc/serf-proxy/key`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// For Serf programs, the variable holds the address of this proxy. The proxy must not use it to
			// find the agent.
			if err := os.Unsetenv(cli.SerfAddrVariable); err != nil {
				return err
			}
			key, err := authKey(keyFile)
			if err != nil {
				return err
			}
			s, err := e.Connect()
			if err != nil {
				return err
			}
			defer s.Close()
			explain := func(err error) string {
				err = s.ExplainCallError(err)
				if hint := session.HintOf(err); hint != nil {
					return rpc.ErrorText(err) + "; " + e.LocalizeHint(hint)
				}
				return rpc.ErrorText(err)
			}
			p, err := proxy.New(proxy.Config{Agent: serf.New(s.Client), Explain: explain, AuthKey: key, Allow: allow})
			if err != nil {
				return fmt.Errorf("%w: --allow %w", session.ErrUsage, err)
			}
			listener, err := proxy.Listen(listen)
			switch {
			case errors.Is(err, proxy.ErrAddress):
				return fmt.Errorf("%w: --listen %w", session.ErrUsage, err)
			case errors.Is(err, errno.AddrInUse):
				return problem.New(err, "choose another port with --listen. The agent uses 7373 by default")
			case err != nil:
				return err
			}
			// As for the agent, a signal is the normal way to stop this service, so the exit code is 0.
			ctx, stop := e.UntilInterrupted(context.Background())
			defer stop()
			view := proxyView{Listen: listener.Addr().String(), Agent: s.Addr, Allow: allow}
			if err := e.PrintResult(view, func(w io.Writer) {
				fmt.Fprintf(w, "Serf clients can now reach the agent at %s through %s\n",
					term.SafeText(view.Agent), view.Listen)
			}); err != nil {
				return err
			}
			p.Serve(ctx, listener)
			return nil
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&listen, "listen", "127.0.0.1:7374", "listen on the loopback `ADDRESS:PORT`")
	flags.StringSliceVar(&allow, "allow", allow, "allow this state-changing Serf `CALL`; repeatable")
	flags.StringVar(&keyFile, "auth-key-file", "", "require the one-line auth key stored in `FILE` (default none)")
	return cmd
}

// authKey reads the key that Serf programs must present. It returns "" if no file name is given.
func authKey(file string) (string, error) {
	if file == "" {
		return "", nil
	}
	f, err := prompt.OpenSecret("--auth-key-file", file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, prompt.MaxSecretSize+1))
	if err != nil {
		return "", err
	}
	text, err := textfile.Decode(raw)
	if err != nil {
		return "", fmt.Errorf("%w: --auth-key-file %s: %w", session.ErrUsage, file, err)
	}
	key := strings.TrimSpace(string(text))
	if key == "" || len(raw) > prompt.MaxSecretSize || strings.Contains(key, "\n") {
		return "", fmt.Errorf("%w: --auth-key-file %s: expected a single line of at most %d bytes",
			session.ErrUsage, file, prompt.MaxSecretSize)
	}
	return key, nil
}
