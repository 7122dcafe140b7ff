//go:build unix

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// crowd is a set of unauthenticated peers that hold connections open until the script ends.
type crowd struct {
	cancel     context.CancelFunc
	goroutines sync.WaitGroup
}

func (c *crowd) end() {
	c.cancel()
	c.goroutines.Wait()
}

// crowdSize is the number of connections to each address, unless the limit of open files is lower.
const crowdSize = 5000

// crowdPrefixes are the first bytes that the peers send: nothing, incomplete messages, and headers that
// announce huge messages.
var crowdPrefixes = []string{
	"",
	"half a knock....",
	"\x16\x03\x01\x02\x00\x01\x00\x01",
	"\x16\x03\x01\x40\x00\x01\xff\xff\xff",
	"\x06\x01\x31\x2d\x00",
	"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 20000000\r\n\r\n",
}

func cmdCrowd(ts *testscript.TestScript, args []string) {
	usage(ts, len(args) > 0, "crowd ADDRESS...")
	var limit syscall.Rlimit
	ts.Check(syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit))
	size := min(crowdSize, (int(min(limit.Cur, 1<<20))-500)/len(args))
	ts.Logf("%d strangers at each of %d addresses", size, len(args))
	ctx, cancel := context.WithCancel(context.Background())
	c := &crowd{cancel: cancel}
	stateOf(ts).crowds = append(stateOf(ts).crowds, c)
	var come sync.WaitGroup
	dialling := make(chan struct{}, 64)
	for _, address := range args {
		for i := range size {
			come.Add(1)
			c.goroutines.Go(func() {
				dialling <- struct{}{}
				conn := crowdDial(ctx, i, address)
				<-dialling
				come.Done()
				for { // reconnect after the agent closes the connection
					if conn != nil {
						stop := context.AfterFunc(ctx, func() { conn.Close() })
						_, _ = io.Copy(io.Discard, conn)
						stop()
						conn.Close()
					}
					select {
					case <-ctx.Done():
						return
					case <-time.After(10 * time.Second):
						conn = crowdDial(ctx, i, address)
					}
				}
			})
		}
	}
	come.Wait()
}

// crowdDial opens the connection of peer i. Every tenth peer uses the same source address as the script's
// legitimate clients.
func crowdDial(ctx context.Context, i int, address string) net.Conn {
	dialer := &net.Dialer{Timeout: 10 * time.Second}
	if i%10 != 0 {
		dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, byte(1+i/200), byte(1+i%200))}
	}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil
	}
	_, _ = io.WriteString(conn, crowdPrefixes[i%len(crowdPrefixes)])
	return conn
}

func cmdFiles(ts *testscript.TestScript, args []string) {
	usage(ts, len(args) == 2, "files NAME LIMIT")
	for _, pid := range processesOf(ts, stateOf(ts).daemon(ts, args[0])) {
		cmd := exec.Command("prlimit", "--pid", strconv.Itoa(pid), "--nofile="+args[1]+":"+args[1])
		if os.Geteuid() == 0 { // run as the owner of the process, which needs no capability
			user := uint32(statusNumber(ts, pid, "Uid"))
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: user, Gid: user}}
		}
		out, err := cmd.CombinedOutput()
		if err != nil {
			ts.Fatalf("prlimit: %v: %s", err, out)
		}
	}
}

// processesOf returns the process IDs of a daemon and its network process.
func processesOf(ts *testscript.TestScript, d *daemon) []int {
	all := append([]int{d.cmd.Process.Pid}, findNetworkProcesses(d)...)
	if len(all) != 2 {
		ts.Fatalf("the processes of the daemon are %d, want two", all)
	}
	return all
}

// findNetworkProcesses returns the ID of a daemon's network process, if it has one.
func findNetworkProcesses(d *daemon) (all []int) {
	own := d.cmd.Process.Pid
	tasks, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", own)) // the daemon may have ended
	for _, task := range tasks {
		children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/children", own, task.Name()))
		for child := range strings.FieldsSeq(string(children)) {
			args, _ := os.ReadFile("/proc/" + child + "/cmdline")
			if pid, err := strconv.Atoi(child); err == nil && strings.HasPrefix(string(args), "secgossip-network\x00") {
				all = append(all, pid)
			}
		}
	}
	return all
}

// awaitExit waits until all threads of a process have ended, so that its sockets are closed. A zombie counts as ended.
func awaitExit(ts *testscript.TestScript, pid int) {
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(scriptTimeout); time.Now().Before(deadline); <-tick.C {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if text := string(status); err != nil || strings.Contains(text, "State:\tZ") && strings.Contains(text, "Threads:\t1\n") {
			return
		}
	}
	ts.Fatalf("process %d has not ended", pid)
}

func cmdMemory(ts *testscript.TestScript, args []string) {
	usage(ts, len(args) == 1 || len(args) == 2, "memory NAME [MIB]")
	w := stateOf(ts)
	d := w.daemon(ts, args[0])
	now, most := memoryOf(ts, d, "VmRSS"), memoryOf(ts, d, "VmHWM")
	if len(args) == 1 {
		d.memory = now
		return
	}
	limit, err := strconv.Atoi(args[1])
	ts.Check(err)
	ts.Logf("%s had %d KiB, has %d KiB and had %d KiB at most; %s of processor time", args[0], d.memory, now, most, cpuOf(ts, d))
	if grown := most - d.memory; grown >= limit<<10 && !raceDetector {
		ts.Fatalf("%s grew by %d KiB, want less than %d MiB", args[0], grown, limit)
	}
}

// memoryOf returns the sum of a memory field, in KiB, over both processes of a daemon.
func memoryOf(ts *testscript.TestScript, d *daemon, what string) (sum int) {
	for _, pid := range processesOf(ts, d) {
		sum += statusNumber(ts, pid, what)
	}
	return sum
}

// statusNumber returns the first number of the named field in /proc/PID/status.
func statusNumber(ts *testscript.TestScript, pid int, what string) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	ts.Check(err)
	found := regexp.MustCompile(what + `:\s+(\d+)`).FindSubmatch(status)
	if found == nil {
		ts.Fatalf("no %s in %s", what, status)
	}
	number, err := strconv.Atoi(string(found[1]))
	ts.Check(err)
	return number
}

// cpuOf returns the CPU time that a daemon has used so far.
func cpuOf(ts *testscript.TestScript, d *daemon) (sum time.Duration) {
	for _, pid := range processesOf(ts, d) {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		found := regexp.MustCompile(`\) \S(?: \S+){10} (\d+) (\d+)`).FindSubmatch(stat)
		if found == nil {
			continue
		}
		user, _ := strconv.Atoi(string(found[1]))
		system, _ := strconv.Atoi(string(found[2]))
		sum += time.Duration(user+system) * 10 * time.Millisecond
	}
	return sum
}
