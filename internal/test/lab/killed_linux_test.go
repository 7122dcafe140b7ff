package lab

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

var kills = flag.Int("kills", 15, "how often TestKillingEitherProcess... kills, as each user")

// users returns the users that an agent can be started as. Each function sets up the lab's files and the
// node's prefix for that user.
func users(t *testing.T) map[string]func(l *Lab, n *Node) {
	all := map[string]func(*Lab, *Node){"as it is": func(*Lab, *Node) {}}
	if os.Geteuid() != 0 {
		return all
	}
	// An ID without an account is enough, because the user only has to own a home.
	const ordinary = 61000
	all["an ordinary user"] = func(l *Lab, n *Node) {
		l.Handlers = Account{ordinary, ordinary}
		for _, folder := range []string{l.PathOf(n.Name), l.PathOf("scratch")} {
			must(t, filepath.WalkDir(folder, func(path string, _ fs.DirEntry, err error) error {
				return errors.Join(err, os.Lchown(path, ordinary, ordinary))
			}))
		}
		id := fmt.Sprint(ordinary)
		n.Prefix = []string{"setpriv", "--reuid", id, "--regid", id, "--clear-groups", "--"}
	}
	return all
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// withHandler returns an agent whose handler appends the payload of each event to a file.
func withHandler(t *testing.T, give func(*Lab, *Node)) (*Lab, *Node) {
	l, n := newAgent(t)
	give(l, n)
	must(t, l.WriteProgram("note", "#!/bin/sh\nexec cat >>"+l.Output(n.Name)+"\n"))
	must(t, l.Handlers.Create(l.Output(n.Name)))
	n.Flags = []string{"--event-handler", "user=" + l.Program("note"), "--handler-writable", l.Output(n.Name)}
	t.Cleanup(func() { n.Kill() })
	return l, n
}

// Threats L11 and L12: if either process is killed at any moment, the other process exits too. The agent can
// start again, and no handler runs twice for an event.
func TestKillingEitherProcessEndsBothAndRunsNothingTwice(t *testing.T) {
	if testing.Short() {
		t.Skip("kills many agents")
	}
	for who, give := range users(t) {
		t.Run(who, func(t *testing.T) {
			l, n := withHandler(t, give)
			seed := rand.Uint64()
			t.Logf("seed %d", seed)
			chance := rand.New(rand.NewPCG(seed, 0))
			var fired atomic.Int64
			for round := range *kills {
				must(t, l.Start(t.Context(), n))
				runner, network := n.PID(), n.NetworkPID()
				if network == 0 {
					t.Fatal("there is no network process")
				}
				ctx, cancel := context.WithCancel(t.Context())
				firing, firstEnded := make(chan struct{}), make(chan struct{})
				noteEnd := sync.OnceFunc(func() { close(firstEnded) })
				go func() {
					defer close(firing)
					for ctx.Err() == nil {
						// The command fails if the agent is killed meanwhile.
						_, _ = l.Ask(ctx, n.Name, n, "--timeout", "5s", "event", "--no-wait", "note", fmt.Sprintf("%d\n", fired.Add(1)))
						noteEnd()
					}
				}()
				// Kill at a random moment after the first command, which a busy machine may delay.
				<-firstEnded
				time.Sleep(time.Duration(chance.IntN(300)) * time.Millisecond)
				victim := []int{runner, network}[round%2]
				must(t, syscall.Kill(victim, syscall.SIGKILL))
				err := Await(t.Context(), func(context.Context) error {
					if n.IsRunning() || !HasEnded(network) {
						return errors.New("a part of the agent still runs")
					}
					return nil
				})
				cancel()
				<-firing
				must(t, err)
				if err := n.Stop(); err == nil {
					t.Error("an agent that was killed ended well")
				}
			}
			must(t, l.Start(t.Context(), n)) // the state files must be intact
			must(t, n.Stop())

			content, err := os.ReadFile(l.Output(n.Name))
			must(t, err)
			ran := strings.Fields(string(content))
			slices.Sort(ran)
			if twice := len(ran) - len(slices.Compact(slices.Clone(ran))); twice != 0 {
				t.Errorf("%d events ran a handler twice", twice)
			}
			for _, payload := range ran {
				if number := 0; func() bool { _, err := fmt.Sscan(payload, &number); return err != nil }() || int64(number) > fired.Load() {
					t.Errorf("a handler ran for %q, which nobody fired", payload)
				}
			}
			if len(ran) == 0 {
				t.Error("no event ran a handler: nothing was tested")
			}
			t.Logf("%d events fired, %d ran", fired.Load(), len(ran))
		})
	}
}

// statusOf returns the fields of /proc/PID/status.
func statusOf(t *testing.T, pid int) map[string]string {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	must(t, err)
	fields := make(map[string]string)
	for line := range strings.Lines(string(status)) {
		name, value, _ := strings.Cut(line, ":")
		fields[name] = strings.Join(strings.Fields(value), " ")
	}
	return fields
}

// socketsOf returns the open sockets of a process.
func socketsOf(t *testing.T, pid int) (sockets []string) {
	t.Helper()
	folder := fmt.Sprintf("/proc/%d/fd", pid)
	entries, err := os.ReadDir(folder)
	if errors.Is(err, fs.ErrPermission) {
		t.Skip("only root can look at the descriptors of a process that is closed to others")
	}
	must(t, err)
	for _, entry := range entries {
		if to, err := os.Readlink(filepath.Join(folder, entry.Name())); err == nil && strings.HasPrefix(to, "socket:") {
			sockets = append(sockets, to)
		}
	}
	return sockets
}

// Threat L12: the network process has no privileges, and the runner has no network socket.
func TestProcessesOfAnAgentHaveOnlyWhatTheyNeed(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	for who, give := range users(t) {
		t.Run(who, func(t *testing.T) {
			l, n := withHandler(t, give)
			must(t, l.Start(t.Context(), n))
			status := statusOf(t, n.NetworkPID())
			const none = "0000000000000000"
			want := map[string]string{
				"CapInh": none, "CapPrm": none, "CapEff": none, "CapAmb": none, "NoNewPrivs": "1", "Seccomp": "2", "Groups": "",
				"Name": "secgossip-net", // shown by ps, top and ss
			}
			if os.Geteuid() != 0 {
				delete(want, "Groups") // only root can drop supplementary groups
			}
			if os.Geteuid() == 0 && n.Prefix == nil {
				want["CapBnd"] = none
				var uid int
				if _, err := fmt.Sscan(status["Uid"], &uid); err != nil || uid < 60706 || uid > 61183 {
					t.Errorf("it runs as user %s, want one that no account has", status["Uid"])
				}
			}
			for field, value := range want {
				if status[field] != value {
					t.Errorf("%s of the network process is %q, want %q", field, status[field], value)
				}
			}
			info, err := l.Info(t.Context(), n.Name, n)
			must(t, err)
			for _, layer := range []string{"privileges", "memory", "files", "system calls"} {
				if !strings.HasPrefix(info["confinement"][layer], "enforced: true") {
					t.Errorf("%s: %s", layer, info["confinement"][layer])
				}
			}
			local, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/unix", n.PID()))
			must(t, err)
			sockets := socketsOf(t, n.PID())
			if len(sockets) < 1 || len(sockets) > 2 {
				t.Errorf("the runner has %d sockets, want its end of the link, and at most the control socket of a run", len(sockets))
			}
			for _, socket := range sockets {
				if inode := strings.Trim(socket, "socket:[]"); !strings.Contains(string(local), " "+inode+"\n") {
					t.Errorf("%s of the runner leads out of the host, or to a path", socket)
				}
			}
			if sockets := socketsOf(t, n.NetworkPID()); len(sockets) < 4 {
				t.Errorf("the network process has %d sockets: nothing was looked at", len(sockets))
			}
			must(t, n.Stop())
		})
	}
}

// Both processes receive the terminal's SIGINT, but only one of them handles it.
func TestInterruptOfTheWholeGroupIsOneLeave(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	l, n := newAgent(t)
	t.Cleanup(func() { n.Kill() })
	must(t, l.Start(t.Context(), n))
	must(t, syscall.Kill(-n.PID(), syscall.SIGINT)) // each agent has its own process group
	must(t, Await(t.Context(), func(context.Context) error {
		if n.IsRunning() {
			return errors.New("it still runs")
		}
		return nil
	}))
	log, err := os.ReadFile(l.Log(n.Name))
	must(t, err)
	if got := strings.Count(string(log), "Caught"); got != 1 || !strings.Contains(string(log), "member-leave") {
		t.Errorf("it caught %d signals, want one, and a leave:\n%s", got, log)
	}
	if code := n.agent.cmd.ProcessState.ExitCode(); code != 0 {
		t.Errorf("exit code %d, want 0", code)
	}
}
