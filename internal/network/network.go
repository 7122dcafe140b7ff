package network

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/runnerclient"
	"github.com/secgossip/secgossip/internal/settings"
)

// orderTimeout limits the wait for the runner's first message, the link.StartConfig with the settings.
const orderTimeout = 30 * time.Second

// Run is the main function of the network process. It runs an agent with the settings from the runner until
// the runner stops it, a client asks it to leave, or joining fails. Then it sends the result to the runner.
// Run calls lost if the link to the runner breaks or no link.StartConfig arrives.
func Run(l *link.Link, log io.Writer, lost func()) {
	incoming := receiveFromRunner(l, lost)
	var order *link.StartConfig
	select {
	case m, ok := <-incoming:
		if order, ok = m.(*link.StartConfig); !ok {
			lost()
			return
		}
	case <-time.After(orderTimeout):
		lost()
		return
	}
	var paths pathRewriter
	if order.SwitchUser {
		paths.replacer = strings.NewReplacer(homePath, order.Home, stateDirPath, order.StateDir)
		log = &rewritingWriter{output: log, paths: paths}
	}
	err := runAgent(l, order, paths, incoming, log)
	if sent := l.Send(paths.finalMessage(err)); sent != nil {
		lost()
	}
}

// receiveFromRunner returns a channel with the runner's messages. If the link breaks, it calls lost and
// closes the channel.
func receiveFromRunner(l *link.Link, lost func()) <-chan link.Message {
	incoming := make(chan link.Message, 64)
	go func() {
		defer close(incoming)
		for {
			m, err := l.Receive()
			if err != nil {
				lost()
				return
			}
			incoming <- m
		}
	}()
	return incoming
}

// File descriptors that the network process inherits in addition to stdin, stdout and stderr.
const (
	LinkFD = 3
	HomeFD = 4 // the home folder, which carries the home's lock
	DirFD  = 5 // the state directory with its lock; may be the home folder
)

// After switching to another user, the process reaches its folders through the inherited descriptors. That
// user may have no access to the parent folders.
const (
	homePath     = "/proc/self/fd/4"
	stateDirPath = "/proc/self/fd/5"
)

// foldersOf returns the paths through which this process reaches the home and the state directory.
func foldersOf(order *link.StartConfig) (home.Home, home.StateDir) {
	at, dir := home.Home(order.Home), home.StateDir(order.StateDir)
	switch {
	case !order.SwitchUser:
		return at, dir
	case dir == at.DefaultStateDir():
		return homePath, home.Home(homePath).DefaultStateDir()
	}
	return homePath, stateDirPath
}

// runAgent starts an agent and executes the runner's commands until the agent stops.
func runAgent(l *link.Link, order *link.StartConfig, paths pathRewriter, incoming <-chan link.Message, log io.Writer) error {
	settings, err := settings.FromRunner(order.Settings)
	if err != nil {
		return err
	}
	at, stateDir := foldersOf(order)
	runner := runnerclient.New(l)
	servers := new(nameServers)
	if order.SendsNameServers {
		net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: servers.dialNameServer}
	}
	starting, callOff := context.WithCancel(context.Background())
	defer callOff()
	commands := dispatchMessages(incoming, runner, servers, callOff)
	a, err := startAgent(at, settings, runner, startOptions{
		ctx: starting, portTimeout: link.InUseTimeout, confine: newConfineFunc(order), handlers: order.Handlers, stateDir: stateDir, release: order.Release, paths: paths,
	}, log)
	if errors.Is(err, link.ErrStartCanceled) {
		return nil
	}
	if err != nil {
		return err
	}
	self := a.node.Endpoint()
	// Send the members from the previous run, so that handlers that write member lists include members that
	// have not answered yet.
	if err := runner.Members(link.EventKnown, a.node.Members()); err != nil {
		a.logger.Warn("cannot send the members of the previous run to handlers", "error", err)
	}
	if err := l.Send(&link.ReadyNotice{Addr: self.Addr().AsSlice(), Port: self.Port()}); err != nil {
		return errors.Join(err, a.Close())
	}
	a.goroutines.Go(func() { a.reportHealth(l) })
	joined, goes := a.Join(), a.LeaveToReturn
	for {
		select {
		case err := <-joined:
			if err != nil {
				return errors.Join(err, a.Close())
			}
			continue
		case command, ok := <-commands:
			switch c := command.(type) {
			case *link.CheckReload, *link.ApplyReload:
				if err := a.handleReloadPhase(l, c); err != nil {
					return errors.Join(err, a.Close())
				}
				continue
			case *link.Stop:
				if !c.Leave {
					return a.Close()
				}
			}
			if !ok {
				return a.Close()
			}
		case <-a.LeaveRequested():
			fmt.Fprintln(log, "==> Asked to leave the cluster...")
			goes = a.Leave
		}
		return leaveAndStop(l, a, goes, commands, log)
	}
}

// dispatchMessages passes the runner's responses to the runner client, and returns a channel with the
// runner's commands. It calls stopping as soon as a Stop command arrives or the link closes, so that a
// startup in progress can be cancelled.
func dispatchMessages(incoming <-chan link.Message, runner *runnerclient.Runner, servers *nameServers, stopping func()) <-chan link.Message {
	commands := make(chan link.Message, 8)
	go func() {
		defer close(commands)
		defer stopping()
		for m := range incoming {
			if _, stop := m.(*link.Stop); stop {
				stopping()
			}
			switch m := m.(type) {
			case *link.Servers:
				servers.addresses.Store(&m.Addresses)
			case *link.Stop, *link.CheckReload, *link.ApplyReload:
				select {
				case commands <- m:
				default: // the queue is full, which takes a flood of signals; drop the command
				}
			default:
				runner.HandleMessage(m)
			}
		}
	}()
	return commands
}

// leaveAndStop leaves the cluster and then stops the agent. A second signal stops the agent immediately.
func leaveAndStop(l *link.Link, a *agent, goes func() error, commands <-chan link.Message, log io.Writer) error {
	left := make(chan error, 1)
	go func() { left <- goes() }()
	for {
		select {
		case err := <-left:
			close(a.leaveDone)
			return errors.Join(err, a.Close())
		case command, ok := <-commands:
			switch c := command.(type) {
			case *link.CheckReload:
				_ = l.Send(&link.CheckResult{Number: c.Number, Problem: "the agent is about to leave the cluster"}) // an error means that the runner is gone
				continue
			case *link.ApplyReload:
				continue // the preceding Check was refused
			}
			if ok {
				fmt.Fprintln(log, "==> Caught a second signal, stopping at once...")
			}
			return errors.Join(errors.New("stopped before the cluster knew that this node leaves"), a.Close())
		}
	}
}

// handleReloadPhase executes the check phase or the apply phase of a reload, and sends the result to the
// runner.
func (a *agent) handleReloadPhase(l *link.Link, half link.Message) error {
	switch half := half.(type) {
	case *link.CheckReload:
		answer := &link.CheckResult{Number: half.Number}
		if err := a.checkReload(half); err != nil {
			answer.Problem, answer.Hint = a.options.paths.textWithHint(err)
		}
		return l.Send(answer)
	case *link.ApplyReload:
		if !half.Use {
			a.pendingReload = nil
			return nil
		}
		changed, err := a.applyReload(half.Number)
		answer := &link.ApplyResult{Number: half.Number, Settings: changed}
		if err != nil {
			answer.Problem, _ = a.options.paths.textWithHint(err)
		}
		return l.Send(answer)
	}
	return nil
}
