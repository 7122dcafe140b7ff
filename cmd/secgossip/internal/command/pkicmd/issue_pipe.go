package pkicmd

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/problem"
)

// StdoutPath is the value of --out that writes the new home to stdout, for `secgossip enroll`.
const StdoutPath = "-"

// checkOutFlag returns a usage error if --out is missing, or if it would show private keys on a terminal.
func checkOutFlag(e *cli.Env, out string) error {
	_, isTerminal := term.TerminalOf(e.Stdout)
	switch {
	case out != StdoutPath:
		return requireOutFlag(out)
	case e.JSON:
		return fmt.Errorf("%w: --json cannot be used with --out -, which writes the identity to stdout",
			session.ErrUsage)
	case isTerminal:
		return problem.New(fmt.Errorf("%w: refusing to print private keys with --out -, because stdout is a terminal",
			session.ErrUsage),
			"nothing was issued; pipe the output to enroll, for example: | ssh root@HOST secgossip enroll --start")
	}
	return nil
}

// writePacked writes the text form of a packed home to stdout. If stdout is a file, it first makes that file private.
func writePacked(e *cli.Env, p *homedir.Packed) error {
	if file, ok := term.FileOf(e.Stdout); ok {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o077 != 0 {
			if err := file.Chmod(0o600); err != nil {
				e.Warn(fmt.Sprintf("other users may be able to read the private keys in the output file: %v", err))
			}
		}
	}
	text, err := p.Encode()
	if err != nil {
		return err
	}
	defer clear(text)
	_, err = e.Stdout.Write(text)
	return err
}

// pipeNode calls issue for a temporary home, and writes the result to stdout with the settings that a new host needs.
// The temporary home is removed first, so that a broken pipe leaves no keys.
func pipeNode(ctx context.Context, e *cli.Env, home homedir.Home, name string, first settings.InitialConfig,
	issue func(target homedir.Home) error,
) error {
	// Wait for the next second. Members prefer a new key only if its certificate begins after the old certificate.
	if !retry.Sleep(ctx, time.Until(time.Now().Truncate(time.Second).Add(time.Second))) {
		return homedir.ErrInterrupted
	}
	p, err := homedir.Pack(issue)
	if err != nil {
		return err
	}
	defer p.Wipe()
	p.Advertise, p.Join, p.Profile = first.Advertise, first.RetryJoin, settings.ProfileOf(home)
	if live := liveAddresses(ctx, e, name); len(live) > 0 { // usable even while this host is down
		p.Join = live
	}
	return writePacked(e, p)
}

// liveAddresses returns the gossip addresses of some live members, except the named node. It returns nil if the agent
// of this home does not run.
func liveAddresses(ctx context.Context, e *cli.Env, except string) (addresses []string) {
	socket := e.HostSocket()
	if client.CheckSocket(socket) != nil {
		return nil
	}
	s := e.ConnectToHost(socket)
	defer s.Close()
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	for _, m := range cluster.FetchMembers(ctx, s) {
		if cluster.IsLive(m.GetStatus()) && m.GetName() != except {
			addresses = append(addresses, net.JoinHostPort(m.GetAddr(), fmt.Sprint(m.GetPort())))
		}
	}
	return addresses[:min(len(addresses), enroll.MaxJoinAddresses)]
}

// PipeClient calls issue for a temporary home, and writes the result to stdout.
func PipeClient(e *cli.Env, issue func(target homedir.Home) error) error {
	p, err := homedir.Pack(issue)
	if err != nil {
		return err
	}
	defer p.Wipe()
	return writePacked(e, p)
}
