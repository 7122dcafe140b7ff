package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"
)

const (
	applyHosts = 20
	// applyRoundTrip is so long that the delay of the link outweighs the noise of the processors.
	applyRoundTrip = 500 * time.Millisecond
)

// applyCommands holds the shell commands that bring a changed handler to all hosts, and reload their agents. They run
// in the folder of the ssh hosts.
var applyCommands = []struct{ name, program, line string }{
	{"`apply`", "ssh", `secgossip --home "$LAPTOP" --rpc-addr "$AGENT" apply site/hosts`},
	{"pscp and pssh", "parallel-ssh", `parallel-scp -h hosts -x "-F config" site/all/handlers/greet "$PWD/copy" &&
		parallel-ssh -h hosts -x "-F config" secgossip reload`},
	{"Ansible", "ansible", `export ANSIBLE_HOME=$PWD/ansible ANSIBLE_FORKS=20 ANSIBLE_REMOTE_TEMP=$PWD/ansible LC_ALL=C.UTF-8
		export ANSIBLE_SSH_ARGS="-F config -o ControlMaster=auto -o ControlPersist=5s"
		export ANSIBLE_SSH_CONTROL_PATH_DIR=$PWD/control-$$ # no connection of an earlier run
		ansible all -i hosts -m copy -a "src=site/all/handlers/greet dest=$PWD/copy" &&
		ansible all -i hosts -m raw -a "secgossip reload"`},
}

// compareApply prints the table of the part "apply". The round trips follow from the times with and without a delay.
func compareApply(ctx context.Context, bin string) (err error) {
	if why := whyNoSSH(); why != "" {
		return errors.New(why)
	}
	agents, err := startSecgossip(ctx, bin, setup{agents: applyHosts})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, agents.stop()) }()
	if err := awaitAll(ctx, agents); err != nil {
		return err
	}
	s, link := agents.(*secgossip), new(farLink)
	defer link.closeListeners()
	hosts, err := startSSHHosts(ctx, sshSetup{
		count: applyHosts, user: "root", route: link.route,
		environment: func(host int) string {
			return fmt.Sprintf("SECGOSSIP_HOME=%s PATH=%s:/usr/bin:/bin", s.PathOf(s.nodes[host].Name),
				filepath.Dir(bin))
		},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, hosts.stop()) }()
	environment, err := prepareSite(s, hosts, link)
	if err != nil {
		return err
	}
	var result table
	result.addRow("command", "time without delay", "round trips")
	for _, c := range applyCommands {
		if _, err := exec.LookPath(c.program); err != nil {
			result.notes = append(result.notes, "Skipped "+c.name+", because "+c.program+" is missing.")
			continue
		}
		var took [2]time.Duration
		for i, roundTrip := range []time.Duration{0, applyRoundTrip} {
			link.roundTrip.Store(int64(roundTrip))
			if took[i], err = timeChange(ctx, hosts, environment, c.line); err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
		}
		result.addRow(c.name, fmt.Sprintf("%.1f s", took[0].Seconds()),
			fmt.Sprint(int((took[1]-took[0])/applyRoundTrip)))
	}
	result.print(os.Stdout)
	return nil
}

// prepareSite writes the host list, and returns the environment of applyCommands.
func prepareSite(s *secgossip, hosts *sshHosts, link *farLink) (environment []string, err error) {
	_, portText, _ := net.SplitHostPort(s.nodes[0].RPC)
	port, _ := strconv.Atoi(portText)
	if port, err = link.route(port); err != nil {
		return nil, err
	}
	ssh, err := exec.LookPath("ssh")
	if err != nil {
		return nil, err
	}
	list := ""
	for _, name := range hosts.names {
		list += name + " " + name + " all\n"
	}
	path := hosts.path("bin") + ":" + filepath.Dir(s.Bin) + ":" + os.Getenv("PATH")
	environment = append(os.Environ(), "PATH="+path, "LAPTOP="+s.PathOf("web-1"), fmt.Sprint("AGENT=127.0.0.1:", port))
	return environment, errors.Join(
		os.MkdirAll(hosts.path("site/all/handlers"), 0o755), hosts.write("site/hosts", list, 0o644),
		os.Mkdir(hosts.path("bin"), 0o755),
		hosts.write("bin/ssh", fmt.Sprintf("#!/bin/sh\nexec %s -F %s \"$@\"\n", ssh, hosts.config(false)), 0o755),
	)
}

// timeChange changes the handler, and returns the time that a shell command then takes.
func timeChange(ctx context.Context, hosts *sshHosts, environment []string, line string) (time.Duration, error) {
	script := fmt.Sprintf("#!/bin/sh\necho %d\n", time.Now().UnixNano())
	if err := hosts.write("site/all/handlers/greet", script, 0o755); err != nil {
		return 0, err
	}
	command := exec.CommandContext(ctx, "sh", "-c", line)
	command.Dir, command.Env = hosts.folder, environment
	begun := time.Now()
	if out, err := command.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("%w: %s", err, out)
	}
	return time.Since(begun), nil
}
