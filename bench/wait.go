package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

const (
	// waitHosts is the number of hosts in the comparison with ssh.
	waitHosts = 10

	// waitTurns is the number of runs of a quick command. Commands that take seconds run in every slowTurn-th turn.
	waitTurns = 21
	slowTurn  = 5

	// commandPause lets the hosts finish the work that follows a command, so that it does not slow the next command.
	commandPause = 300 * time.Millisecond
)

// contender is a command that runs a trivial script on hosts, and ends when the script has ended on all of them.
type contender struct {
	name      string
	hosts     int
	isSlow    bool
	command   func(turn int) *exec.Cmd
	countRuns func() (int, error)
}

// measureWaits measures the commands that wait for handlers, and prints the tables of the part "wait".
func measureWaits(ctx context.Context, bin string) error {
	for _, measure := range []func(context.Context, string) (table, error){compareWithSSH, measureWaitCosts} {
		result, err := measure(ctx, bin)
		if err != nil {
			return err
		}
		result.print(os.Stdout)
	}
	return nil
}

// startWaitCluster starts agents with the handlers for waits, and waits until they have found each other.
func startWaitCluster(ctx context.Context, bin string, agents int) (*secgossip, error) {
	fmt.Fprintf(os.Stderr, "starting %d agents of secgossip\n", agents)
	s, err := startSecgossip(ctx, bin, setup{agents: agents, handlers: true, hasWaitHandlers: true})
	if err != nil {
		return nil, err
	}
	if err := awaitAll(ctx, s); err != nil {
		return nil, errors.Join(err, s.stop())
	}
	s.closeClients()
	return s.(*secgossip), nil
}

// waitCommands returns the arguments of the two commands that wait for the handlers of name.
func waitCommands(name string) [][]string {
	return [][]string{{"event", "--wait=done", name}, {"set", "--wait", name}}
}

func titleOf(args []string) string { return "`" + args[0] + " " + args[1] + "`" }

// compareWithSSH measures all contenders in turns.
func compareWithSSH(ctx context.Context, bin string) (result table, err error) {
	var all []contender
	for _, size := range []int{waitHosts, 1} {
		s, startErr := startWaitCluster(ctx, bin, size)
		if startErr != nil {
			return result, startErr
		}
		defer func() { err = errors.Join(err, s.stop()) }()
		for _, args := range waitCommands("bench") {
			all = append(all, contender{titleOf(args), size, false, func(turn int) *exec.Cmd {
				return s.command(ctx, true, append(args, fmt.Sprint(args[0], turn))...)
			}, s.countRuns})
		}
	}
	if why := whyNoSSH(); why != "" {
		result.notes = append(result.notes, "Skipped ssh, pssh and Ansible: "+why+".")
	} else {
		fmt.Fprintf(os.Stderr, "starting %d sshd\n", waitHosts)
		hosts, startErr := startSSHHosts(ctx, sshSetup{count: waitHosts, user: "bench"})
		if startErr != nil {
			return result, startErr
		}
		defer func() { err = errors.Join(err, hosts.stop()) }()
		peers, notes := listSSHContenders(ctx, hosts)
		all, result.notes = append(all, peers...), notes
	}
	medians, err := timeInTurns(ctx, all)
	if err != nil {
		return result, err
	}
	result.addRow("command", "hosts", "time", "ratio to open connections")
	for _, hosts := range []int{waitHosts, 1} {
		var reference time.Duration
		for i, c := range all {
			if c.hosts == hosts && (c.name == "pssh"+openLabel || c.name == "ssh"+openLabel) {
				reference = medians[i]
			}
		}
		for i, c := range all {
			if c.hosts == hosts {
				took := milliseconds(medians[i])
				result.addRow(c.name, fmt.Sprint(hosts), fmt.Sprintf("%.0f ms", took),
					ratio(took, milliseconds(reference)))
			}
		}
	}
	return result, nil
}

const openLabel = ", open connections"

// listSSHContenders returns the installed programs that use ssh, and a note for each missing program.
func listSSHContenders(ctx context.Context, hosts *sshHosts) (all []contender, notes []string) {
	for _, peer := range []struct {
		name, program, debian string
		hosts                 int
		command               func(context.Context, bool) *exec.Cmd
	}{
		{"pssh", "parallel-ssh", "pssh", waitHosts, hosts.pssh},
		{"Ansible `raw`", "ansible", "ansible-core", waitHosts, hosts.ansible},
		{"ssh", "ssh", "openssh-client", 1, hosts.ssh},
	} {
		if _, err := exec.LookPath(peer.program); err != nil {
			notes = append(notes, fmt.Sprintf("Skipped %s: %s is missing (Debian: %s).",
				peer.name, peer.program, peer.debian))
			continue
		}
		open := func(int) *exec.Cmd { return peer.command(ctx, true) }
		fresh := func(int) *exec.Cmd { return peer.command(ctx, false) }
		all = append(all,
			contender{peer.name + openLabel, peer.hosts, peer.program == "ansible", open, hosts.countRuns},
			contender{peer.name, peer.hosts, true, fresh, hosts.countRuns})
	}
	return all, notes
}

// timeInTurns returns the median duration of each contender. The first turn warms up the caches, and does not count.
func timeInTurns(ctx context.Context, all []contender) (medians []time.Duration, err error) {
	fmt.Fprintln(os.Stderr, "  commands that wait")
	took := make([][]time.Duration, len(all))
	for turn := range waitTurns + 1 {
		for i, c := range all {
			if c.isSlow && turn%slowTurn != 0 {
				continue
			}
			sample, err := c.timeOnce(ctx, turn)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", c.name, err)
			}
			if turn > 0 {
				took[i] = append(took[i], sample)
			}
		}
	}
	for _, all := range took {
		medians = append(medians, percentile(all, 50))
	}
	return medians, nil
}

// timeOnce runs the command, and verifies that each host has run the script when the command ends.
func (c contender) timeOnce(ctx context.Context, turn int) (time.Duration, error) {
	before, err := c.countRuns()
	if err := errors.Join(err, wait(ctx, commandPause)); err != nil {
		return 0, err
	}
	command, begun := c.command(turn), time.Now()
	if out, err := command.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("%w: %s", err, out)
	}
	took := time.Since(begun)
	after, err := c.countRuns()
	if err == nil && after-before != c.hosts {
		err = fmt.Errorf("the script ran %d times, want %d", after-before, c.hosts)
	}
	return took, err
}

// countRuns returns the number of lines that the handlers of all agents have written.
func (s *secgossip) countRuns() (runs int, err error) {
	for agent := range s.size() {
		lines, err := lab.ReadLines(s.outputFile(agent))
		if err != nil {
			return 0, err
		}
		runs += len(lines)
	}
	return runs, nil
}
