// Package agent runs an agent, which is two processes: the runner, which may be root, runs
// handlers and opens no socket; and the network process, which has the keys and the sockets
// and no right that it does not need.
package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/network"
	"github.com/secgossip/secgossip/internal/runner"
	"github.com/secgossip/secgossip/internal/settings"
)

// ErrSetup says that an agent was not started because of its settings or its home. It would
// fail again in the same way.
var ErrSetup = link.ErrSetup

// Become turns this process into the part of an agent that it was started as: the shim that
// confines a handler, or the network process. Then it never returns. Call it first in main.
func Become() {
	handler.ShimMain()
	networkMain()
}

// Run runs an agent until a signal, a client or a problem ends it. This process becomes the
// runner and starts the network process. Both write to log. release is the version of the
// program, for the other members to see. reread reads the settings again for a reload; nil
// keeps them.
func Run(release string, at home.Home, settings settings.Settings, reread func() (settings.Settings, error), log io.Writer, signals <-chan os.Signal) error {
	stopTrim := func() {}
	defer func() { stopTrim() }()
	return runner.Run(runner.Host{
		Spawn: func(home, stateDir *os.File, log io.Writer) (*runner.Network, error) {
			network, err := spawn(home, stateDir, settings.LogFormat, log)
			if err == nil {
				stopTrim = startTrimming()
			}
			return network, err
		},
		CheckDescriptors: checkDescriptors,
		Release:          release,
	}, at, settings, reread, log, signals)
}

// Check reports everything that would keep an agent from starting with these settings, from
// joining by its providers, or from running one of its handlers. It changes nothing, and the
// agent of that home may be running. known is what was found before. Every error wraps
// ErrSetup.
func Check(at home.Home, chosen settings.Settings, known error) error {
	f := Find(at, chosen, known)
	if err := errors.Join(f.Settings, f.Limits, f.Addresses, f.Home, f.Handlers); err != nil {
		return fmt.Errorf("%w: %w", ErrSetup, err)
	}
	return nil
}

// Findings is what Check reports, by what is wrong. Each joins several errors, or is nil.
type Findings struct{ Settings, Limits, Addresses, Home, Handlers error }

// Find checks as Check does.
func Find(at home.Home, chosen settings.Settings, known error) Findings {
	plan, err := chosen.Plan()
	if s := handler.Sandbox(chosen.HandlerSandbox); s != handler.Strict && s != handler.Reduced {
		chosen.HandlerSandbox = settings.Default().HandlerSandbox // reported once, by the plan
	}
	return Findings{
		Settings:  errors.Join(known, err),
		Limits:    checkDescriptors(plan.RunsAtOnce()),
		Addresses: network.CheckAddresses(at, plan),
		Home:      at.CheckNode(chosen.StateDir, chosen.Unlock(), chosen.Keyring == settings.KeyringMemory, time.Now()),
		Handlers:  runner.Check(at, chosen, plan),
	}
}

// ReloadBySignal has the agent whose main process is pid read its settings again, and waits
// for the outcome. It is for ExecReload= of the agent's systemd unit.
func ReloadBySignal(ctx context.Context, pid int) (runner.ReloadResult, error) {
	return runner.ReloadBySignal(ctx, pid)
}
