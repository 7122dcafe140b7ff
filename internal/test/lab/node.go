package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Node is one agent, which may or may not be running.
type Node struct {
	Name string // name of the node and of its home
	// Gossip and RPC are the listen addresses, as HOST:PORT. If either is empty, Start chooses free loopback
	// ports for both.
	Gossip, RPC string
	Flags       []string // additional flags of the command `agent`
	Bin         string   // path of the agent's program; default: Lab.Bin
	// Prefix is an optional wrapper command for the agent and its client commands, such as
	// [Namespace.Prefix]. The wrapper must exec the program, as `ip netns exec` does, and not fork it.
	Prefix []string

	agent *process
}

// Start starts a node's agent and waits until it runs. It truncates the node's log.
func (l *Lab) Start(ctx context.Context, n *Node) error {
	if n.IsRunning() {
		return fmt.Errorf("agent %s runs already", n.Name)
	}
	if !slices.Contains(l.startedNodes, n) {
		l.startedNodes = append(l.startedNodes, n)
	}
	if n.Gossip != "" && n.RPC != "" {
		return l.startAt(ctx, n, n.Gossip, n.RPC)
	}
	// Another process may take a chosen port before the agent binds it.
	const attempts = 5
	for attempt := 1; ; attempt++ {
		gossip, rpc, err := l.reservePorts()
		if err != nil {
			return err
		}
		err = l.startAt(ctx, n, gossip, rpc)
		if !errors.Is(err, errPortTaken) || attempt == attempts {
			return err
		}
	}
}

func (l *Lab) startAt(ctx context.Context, n *Node, gossip, rpc string) (err error) {
	argv := slices.Concat(n.Prefix, []string{
		cmp.Or(n.Bin, l.Bin), "--home", l.PathOf(n.Name), "--rpc-addr", rpc, "agent", "--bind", gossip,
	}, n.Flags)
	log := l.Log(n.Name)
	if n.agent, err = l.launch(log, argv...); err != nil {
		return err
	}
	err = Await(ctx, func(context.Context) error {
		exited := n.agent.hasExited()
		content, err := os.ReadFile(log)
		switch {
		case err != nil:
			return err
		case exited && strings.Contains(string(content), "already in use"):
			return FinalError{errPortTaken}
		case exited:
			return FinalError{fmt.Errorf("agent %s ended", n.Name)}
		case strings.Contains(string(content), "the address is in use"):
			return FinalError{errors.Join(errPortTaken, n.agent.kill())} // the agent would wait for the port forever
		case !strings.Contains(string(content), "agent running!"):
			return fmt.Errorf("agent %s has not reported that it is running", n.Name)
		}
		return nil
	})
	if !errors.Is(err, errPortTaken) {
		n.Gossip, n.RPC = gossip, rpc
	}
	return err
}

var errPortTaken = errors.New("another process took the port")

// reservePorts returns two loopback addresses with unused TCP ports. The ports are below the kernel's range for
// outgoing connections, so that no connection takes them while an agent restarts. The lab itself listens on a third
// port until Remove, so that no other lab chooses the same group of ports.
func (l *Lab) reservePorts() (gossip, rpc string, err error) {
	const firstPort, groups, attempts = 10_000, 3_333, 100
	for range attempts {
		port := firstPort + 3*rand.IntN(groups)
		gossip, rpc = fmt.Sprint("127.0.0.1:", port), fmt.Sprint("127.0.0.1:", port+1)
		var reservation net.Listener
		if reservation, err = net.Listen("tcp", fmt.Sprint("127.0.0.1:", port+2)); err != nil {
			continue
		}
		l.reservations = append(l.reservations, reservation)
		// If a port is in use for UDP, the agent reports that and Start retries.
		if err = errors.Join(checkPortFree(gossip), checkPortFree(rpc)); err == nil {
			break
		}
	}
	return gossip, rpc, err
}

// checkPortFree returns an error if the TCP port of address is in use.
func checkPortFree(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return listener.Close()
}

// IsRunning reports whether the agent was started and has not exited.
func (n *Node) IsRunning() bool { return n.agent != nil && !n.agent.hasExited() }

// PID returns the process ID of the agent's runner. The agent must have been started.
func (n *Node) PID() int { return n.agent.cmd.Process.Pid }

// NetworkPID returns the process ID of the agent's network process, or 0 if there is none.
func (n *Node) NetworkPID() int {
	tasks, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", n.PID()))
	for _, task := range tasks {
		children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/children", n.PID(), task.Name()))
		for child := range strings.FieldsSeq(string(children)) {
			argv, _ := os.ReadFile("/proc/" + child + "/cmdline")
			if pid, err := strconv.Atoi(child); err == nil && strings.HasPrefix(string(argv), "secgossip-network\x00") {
				return pid
			}
		}
	}
	return 0
}

// HasEnded reports whether a process has exited. A zombie counts as exited.
func HasEnded(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, rest, _ := strings.Cut(string(stat), ") ")
	return err != nil || strings.HasPrefix(rest, "Z") || strings.HasPrefix(rest, "X")
}

// Stop makes the agent leave the cluster and waits for its exit. It kills the agent after a timeout. It
// returns nil if the agent was never started or Kill was called, and an error if the agent has exited by
// itself.
func (n *Node) Stop() error {
	if n.agent == nil {
		return nil
	}
	p := n.agent
	n.agent = nil
	if err := p.stop(); err != nil {
		return fmt.Errorf("agent %s: %w", n.Name, err)
	}
	return nil
}

// Kill kills the agent, like a power cut, and waits for its exit.
func (n *Node) Kill() error {
	if n.agent == nil {
		return nil
	}
	p := n.agent
	n.agent = nil
	return p.kill()
}

// StopAll stops the nodes one at a time in reverse order, so that a remaining member receives each leave
// message. It returns the errors of all nodes.
func StopAll(nodes []*Node) error {
	var problems []error
	for _, node := range slices.Backward(nodes) {
		problems = append(problems, node.Stop())
	}
	return errors.Join(problems...)
}

// CheckRunning returns a FinalError if any of the agents is not running.
func CheckRunning(nodes []*Node) error {
	for _, node := range nodes {
		if !node.IsRunning() {
			return FinalError{fmt.Errorf("agent %s does not run", node.Name)}
		}
	}
	return nil
}
