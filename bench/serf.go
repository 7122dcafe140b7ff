package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/serf/client"
)

// serf is a cluster of Serf agents.
type serf struct {
	bin, folder string
	agents      []*serfAgent
	key         string
	setup       setup
}

type serfAgent struct {
	name, bind, rpc string
	prefix          []string // wrapper command
	cmd             *exec.Cmd
	caller          *client.RPCClient
}

func startSerf(ctx context.Context, bin, folder string, want setup) (_ system, err error) {
	s := &serf{bin: bin, folder: folder, key: newSerfKey(), setup: want}
	defer func() {
		if err != nil {
			_ = s.stop()
		}
	}()
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return nil, err
	}
	for i := range want.agents {
		a, err := s.start(ctx, fmt.Sprintf("web-%d", i+1))
		if err != nil {
			return nil, err
		}
		s.agents = append(s.agents, a)
	}
	return s, nil
}

func (s *serf) size() int { return len(s.agents) }

func (s *serf) outputFile(agent int) string {
	return filepath.Join(s.folder, s.agents[agent].name+".notes")
}

func (s *serf) failureLog(agent int) (file, mark string) {
	return filepath.Join(s.folder, s.agents[agent].name+".log"), "EventMemberFailed"
}

func (s *serf) alive(_ context.Context, agent int) (count int, err error) {
	members, err := s.agents[agent].caller.Members()
	for _, m := range members {
		if m.Status == "alive" {
			count++
		}
	}
	return count, err
}

// closeClients does nothing, because Serf's clients send nothing between calls.
func (s *serf) closeClients() {}

func (s *serf) kill(agent int) error {
	a := s.agents[agent]
	a.caller.Close()
	err := a.cmd.Process.Kill()
	_ = a.cmd.Wait() // fails because the process was killed
	return err
}

func (s *serf) revive(ctx context.Context, agent int) error {
	a := s.agents[agent]
	started, err := s.startAt(ctx, a)
	if started != nil {
		a.cmd = started.cmd
		a.caller = cmp.Or(started.caller, a.caller) // kill and stop need a client, even after an error
	}
	return err
}

func newSerfKey() string {
	key := make([]byte, 32)
	rand.Read(key)
	return base64.StdEncoding.EncodeToString(key)
}

// start starts an agent and waits until it answers.
func (s *serf) start(ctx context.Context, name string) (*serfAgent, error) {
	if s.setup.router != nil {
		prefix, bind, rpc := s.setup.router.placeAgent(len(s.agents))
		return s.startAt(ctx, &serfAgent{name: name, bind: bind, rpc: rpc, prefix: prefix})
	}
	bind, err := freeAddress()
	if err != nil {
		return nil, err
	}
	rpc, err := freeAddress()
	if err != nil {
		return nil, err
	}
	return s.startAt(ctx, &serfAgent{name: name, bind: bind, rpc: rpc})
}

// startAt starts an agent with the name and addresses of where, and waits until it answers.
func (s *serf) startAt(ctx context.Context, where *serfAgent) (*serfAgent, error) {
	name := where.name
	a := &serfAgent{name: name, bind: where.bind, rpc: where.rpc, prefix: where.prefix}
	ring := filepath.Join(s.folder, name+".json")
	text, err := json.Marshal([]string{s.key})
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(ring, text, 0o600); err != nil {
		return nil, err
	}
	log, err := os.Create(filepath.Join(s.folder, name+".log"))
	if err != nil {
		return nil, err
	}
	defer log.Close()
	args := []string{"agent", "-node=" + name, "-bind=" + a.bind, "-rpc-addr=" + a.rpc, "-keyring-file=" + ring,
		"-snapshot=" + filepath.Join(s.folder, name+".snapshot"), "-profile=" + cmp.Or(s.setup.serfProfile, "lan")}
	if len(s.agents) > 0 {
		// With the default interval, an agent that starts just before the first agent would wait for 30 s.
		args = append(args, "-retry-join="+s.agents[0].bind, "-retry-interval=1s")
	}
	if s.setup.handlers {
		program, notes := filepath.Join(s.folder, name+".sh"), filepath.Join(s.folder, name+".notes")
		if err := errors.Join(os.WriteFile(program, []byte(noteScript(notes)), 0o700), os.WriteFile(notes, nil, 0o600)); err != nil {
			return nil, err
		}
		args = append(args, "-event-handler=user:bench="+program)
	}
	args = slices.Concat(a.prefix, []string{s.bin}, args)
	a.cmd = exec.CommandContext(ctx, args[0], args[1:]...)
	a.cmd.Stdout, a.cmd.Stderr = log, log
	if err := a.cmd.Start(); err != nil {
		return nil, err
	}
	return a, eventually(ctx, func(context.Context) error {
		c, err := client.NewRPCClient(a.rpc)
		if err != nil {
			return err
		}
		if _, err = c.Members(); err != nil {
			c.Close()
			return err
		}
		a.caller = c
		return nil
	})
}

func freeAddress() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer l.Close()
	return l.Addr().String(), nil
}

func (a *serfAgent) stop() error {
	a.caller.Close()
	_ = a.cmd.Process.Signal(os.Interrupt)
	done := make(chan struct{})
	go func() { _ = a.cmd.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(30 * time.Second):
		_ = a.cmd.Process.Kill()
		<-done
	}
	return nil
}

func (s *serf) command(ctx context.Context, _ bool, args ...string) *exec.Cmd {
	args = slices.Insert(args, 1, "-rpc-addr="+s.agents[0].rpc) // flags must precede the event name
	return exec.CommandContext(ctx, s.bin, args...)
}

func (s *serf) pid(agent int) int { return s.agents[agent].cmd.Process.Pid }

func (s *serf) listen(ctx context.Context, agent int) (<-chan string, error) {
	c, err := client.NewRPCClient(s.agents[agent].rpc)
	if err != nil {
		return nil, err
	}
	records, heard := make(chan map[string]any, 1<<16), make(chan string, 1<<16)
	if _, err := c.Stream("user:bench", records); err != nil {
		c.Close()
		return nil, err
	}
	context.AfterFunc(ctx, func() { c.Close() })
	go func() {
		defer close(heard)
		for record := range records {
			if payload, ok := record["Payload"].([]byte); ok {
				heard <- string(bytes.Clone(payload))
			}
		}
	}()
	return heard, nil
}

func (s *serf) fire(_ context.Context, payload string) error {
	return s.agents[0].caller.UserEvent("bench", []byte(payload), false)
}

// rotate follows Serf's documented procedure: install, use, remove.
func (s *serf) rotate(ctx context.Context) error {
	old := s.key
	s.key = newSerfKey()
	caller := s.agents[0].caller
	for _, step := range []func() (map[string]string, error){
		func() (map[string]string, error) { return caller.InstallKey(s.key) },
		func() (map[string]string, error) { return caller.UseKey(s.key) },
		func() (map[string]string, error) { return caller.RemoveKey(old) },
	} {
		if _, err := step(); err != nil {
			return err
		}
	}
	return s.checkAllAlive(ctx)
}

func (s *serf) timeRotationCommands(ctx context.Context) (time.Duration, error) {
	old := s.key
	s.key = newSerfKey()
	begun := time.Now()
	for _, step := range []string{"-install=" + s.key, "-use=" + s.key, "-remove=" + old} {
		if err := s.command(ctx, true, "keys", step).Run(); err != nil {
			return 0, err
		}
	}
	took := time.Since(begun)
	return took, s.checkAllAlive(ctx)
}

// checkAllAlive completes a rotation, because Serf reports success without the members that it lists as failed.
func (s *serf) checkAllAlive(ctx context.Context) error {
	alive, err := s.alive(ctx, 0)
	if err == nil && alive < s.size() {
		err = fmt.Errorf("the rotation covers %d of %d agents", alive, s.size())
	}
	return err
}

func (s *serf) stop() error {
	var problems []error
	for _, a := range s.agents {
		problems = append(problems, a.stop())
	}
	return errors.Join(problems...)
}
