package netprocess

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/logs"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// controller executes the runner's commands, from the start of the network process to its stop.
type controller struct {
	runner  *runnerClient
	servers nameServers
	orders  chan *link.StartConfig // closed when the link has ended
	stops   chan *link.Stop        // holds the first two stop commands; closed when the link has ended

	startup       context.Context // cancelled by a stop command or the end of the link
	cancelStartup context.CancelFunc

	reloadMu   sync.Mutex // held during a reload
	reloadable *process   // nil unless the agent is running
}

// RunProcess is the main function of the network process. It runs an agent with the settings from the runner until
// the runner stops it, a client asks it to leave, or joining fails. Then it sends the result to the runner.
// RunProcess calls lost if the link to the runner breaks.
func RunProcess(l *link.Link, log logs.Log, lost func()) {
	c := serveRunner(l, lost)
	order := <-c.orders // the runner may wait for the clock without a time limit
	if order == nil {
		lost()
		return
	}
	var paths pathRewriter
	if order.SwitchUser {
		paths.replacer = strings.NewReplacer(homePath, order.Home, stateDirPath, order.StateDir)
		log.Rewrite = paths.rewrite
	}
	if l.Send(&link.ExitStatus{Error: paths.convertErrorForRunner(c.runAgent(order, paths, log))}) != nil {
		lost()
	}
}

// serveRunner serves the functions that the runner may call, in the background. It calls lost when the link has ended.
func serveRunner(l *link.Link, lost func()) *controller {
	c := &controller{
		runner: newRunnerClient(l), orders: make(chan *link.StartConfig, 1), stops: make(chan *link.Stop, 2),
	}
	c.startup, c.cancelStartup = context.WithCancel(context.Background())
	go func() {
		_ = l.Serve(append(c.runner.linkFunctions(), // the runner reports the end of the link
			link.OnMessage(func(m *link.StartConfig) error { offerCommand(c.orders, m); return nil }),
			link.OnMessage(func(m *link.Stop) error { c.cancelStartup(); offerCommand(c.stops, m); return nil }),
			link.OnMessage(func(m *link.NameServers) error { c.servers.addresses.Store(&m.Addresses); return nil }),
			// A change of tags waits for other members, so reloads run in the background.
			link.OnCall(link.NewPool(1, "the previous reload has not ended"), c.reloadAgent),
		)...)
		lost()
		c.cancelStartup()
		close(c.orders)
		close(c.stops)
	}()
	return c
}

// offerCommand queues a command. It drops the command if the queue is full.
func offerCommand[M any](queue chan<- M, command M) {
	select {
	case queue <- command:
	default:
	}
}

// setReloadable sets the process to which later reloads apply. If p is nil, reloads fail. setReloadable first
// waits for a reload in progress.
func (c *controller) setReloadable(p *process) {
	c.reloadMu.Lock()
	defer c.reloadMu.Unlock()
	c.reloadable = p
}

func (c *controller) reloadAgent(_ context.Context, m *link.Reconfigure) (link.SettingKeys, error) {
	c.reloadMu.Lock()
	defer c.reloadMu.Unlock()
	if c.reloadable == nil {
		return nil, errors.New("the agent is about to leave the cluster")
	}
	changed, err := c.reloadable.reconfigure(m)
	if err != nil {
		return changed, c.reloadable.options.paths.convertErrorForRunner(err)
	}
	return changed, nil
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

// homeAndStatePaths returns the paths through which this process reaches the home and the state directory.
func homeAndStatePaths(order *link.StartConfig) (homedir.Home, homedir.StateDir) {
	home, dir := homedir.Home(order.Home), homedir.StateDir(order.StateDir)
	switch {
	case !order.SwitchUser:
		return home, dir
	case dir == home.DefaultStateDir():
		return homePath, homedir.Home(homePath).DefaultStateDir()
	}
	return homePath, stateDirPath
}

// runAgent starts an agent and executes the runner's commands until the agent stops.
func (c *controller) runAgent(order *link.StartConfig, paths pathRewriter, log logs.Log) error {
	settings, err := settings.DecodeFromRunner(order.Settings)
	if err != nil {
		return err
	}
	home, stateDir := homeAndStatePaths(order)
	if order.SendsNameServers {
		net.DefaultResolver = &net.Resolver{Dial: c.servers.dialNameServer}
	}
	p, err := startProcess(home, settings, c.runner, startOptions{
		ctx:         c.startup,
		portTimeout: link.InUseTimeout,
		confine:     newConfineFunc(order),
		handlers:    order.Handlers,
		stateDir:    stateDir,
		release:     order.Release,
		paths:       paths,
	}, log)
	if errors.Is(err, link.ErrStartCanceled) {
		return nil
	}
	if err != nil {
		return err
	}
	self := p.node.Endpoint()
	// Send the members from the previous run, so that handlers that write member lists include members that
	// have not answered yet.
	if err := c.runner.inbox.SendMembers(link.EventRememberedMembers, p.node.Members()); err != nil {
		p.logger.Warn("cannot send the saved member list to handlers", "error", err)
	}
	c.setReloadable(p)
	err = c.runner.link.Send(&link.ReadyNotice{Addr: self.Addr().AsSlice(), Port: self.Port()})
	var leave func() error
	if err == nil {
		p.goroutines.Go(func() { p.reportHealth(c.runner.link) })
		leave, err = c.awaitStop(p, log)
	}
	c.setReloadable(nil)
	if leave != nil {
		err = c.leaveCluster(p, leave, log)
	}
	return errors.Join(err, p.Close())
}

// awaitStop joins the cluster and waits for a reason to stop. If the node must leave the cluster first, awaitStop
// returns the function for that.
func (c *controller) awaitStop(p *process, log logs.Log) (leave func() error, err error) {
	for joined := p.Join(); err == nil; {
		select {
		case err = <-joined:
		case stop := <-c.stops:
			if stop != nil && stop.Leave {
				leave = p.node.LeaveToReturn
			}
			return leave, nil
		case <-p.leaveRequested:
			log.Announce("Asked to leave the cluster...")
			return p.node.Leave, nil
		}
	}
	return nil, err
}

// leaveCluster waits until the node has left the cluster. A second signal ends the wait.
func (c *controller) leaveCluster(p *process, leave func() error, log logs.Log) error {
	left := make(chan error, 1)
	go func() { left <- leave() }()
	select {
	case err := <-left:
		close(p.leaveDone)
		return err
	case stop := <-c.stops:
		if stop != nil {
			log.Announce("Caught a second signal, stopping at once...")
		}
		return errors.New("stopped before the cluster knew that this host leaves")
	}
}
