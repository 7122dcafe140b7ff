//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
)

// This file compares the list of jobs in a console with the commands, for the cluster of console_job_list.txtar.

// cmdDisturbs takes each kind of step equally often, in a random order.
func cmdDisturbs(ts *testscript.TestScript, args []string) {
	usage(ts, len(args) == 3, "disturbs NAME SEED ROUNDS")
	seed, err := strconv.ParseUint(args[1], 10, 64)
	ts.Check(err)
	rounds, err := strconv.Atoi(args[2])
	ts.Check(err)
	random := rand.New(rand.NewPCG(seed, 0))
	kinds := slices.Repeat([]string{"succeed", "fail", "dismiss", "stop", "interrupt", "set", "kill"}, rounds)
	random.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	for i, kind := range kinds {
		number := strconv.Itoa(2 + random.IntN(2))
		host, version := "web-"+number, fmt.Sprint("v", i)
		ts.Logf("step %d: %s, %s", i, kind, host)
		switch kind {
		case "succeed":
			callAgent(ts, "event", "backup", "good")
		case "fail":
			callAgent(ts, "event", "--node", host, "backup", "bad")
		case "dismiss":
			callAgent(ts, "handlers", "dismiss", "backup")
		case "stop":
			startBackup(ts, host)
			callAgent(ts, "handlers", "stop", "backup")
		case "interrupt":
			cmdDaemon(ts, []string{"rollout", "--home", "web-1", "--rpc-addr", ts.Getenv("RPC1"),
				"set", "--rolling", "1", "deploy", version + "-slow"})
			cmdUntil(ts, []string{version + "-slow", "0", "--rpc-addr", ts.Getenv("RPC1"), "handlers", "runs", "deploy"})
			rollout := stateOf(ts).daemon(ts, "rollout")
			_ = rollout.cmd.Process.Signal(syscall.SIGINT) // on a busy machine, the rollout may have finished
			<-rollout.doneCh
		case "set":
			callAgent(ts, "set", "deploy", version)
		case "kill":
			if random.IntN(2) == 0 {
				startBackup(ts, host)
			}
			cmdSignal(ts, []string{host, "KILL"})
			cmdEnded(ts, []string{host, "killed"})
			cmdComesTo(ts, []string{"0", "--rpc-addr", ts.Getenv("RPC1"),
				"members", "--name", host, "--status", "failed"})
			compareJobList(ts, args[0])
			cmdDaemon(ts, []string{host, "--home", host, "agent", "--profile", "local",
				"--bind", ts.Getenv("GOSSIP" + number), "--rpc-addr", ts.Getenv("RPC" + number)})
			cmdComesTo(ts, []string{"0", "--rpc-addr", ts.Getenv("RPC1"), "handlers", "runs", "backup"})
		}
		compareJobList(ts, args[0])
	}
}

// callAgent runs a command at web-1, and returns its exit code.
func callAgent(ts *testscript.TestScript, args ...string) string {
	return runForExitCode(ts, append([]string{"--rpc-addr", ts.Getenv("RPC1"), "--json"}, args...))
}

// startBackup starts a run that does not end by itself.
func startBackup(ts *testscript.TestScript, host string) {
	callAgent(ts, "event", "--no-wait", "--node", host, "backup", "endless")
	cmdUntil(ts, []string{"running", "0", "--rpc-addr", ts.Getenv("RPC1"), "handlers", "runs", "backup", "--node", host})
}

// jobVerdict holds the answers of the commands for one job.
type jobVerdict struct {
	isSuccess bool                // each exit code is 0, and no host has a word
	words     map[string][]string // by host; all words except for "done"
}

func askForVerdict(ts *testscript.TestScript, job string) jobVerdict {
	var listed cluster.JobRuns
	v := jobVerdict{isSuccess: callAgent(ts, "handlers", "runs", job) == "0", words: make(map[string][]string)}
	ts.Check(json.Unmarshal([]byte(ts.ReadFile("stdout")), &listed))
	hasLaterRun := make(map[string]bool)
	for _, run := range slices.Backward(listed.Runs) {
		isLatest := !hasLaterRun[run.Node]
		switch hasLaterRun[run.Node] = true; {
		case isLatest && run.IsDismissed:
			v.words[run.Node] = append(v.words[run.Node], "dismissed")
		case isLatest && run.Result != "done":
			v.words[run.Node] = append(v.words[run.Node], run.Result)
		case run.IsUndone && !run.IsDismissed:
			v.words[run.Node] = append(v.words[run.Node], "left undone")
		}
	}
	for _, node := range listed.MissingNodes {
		v.words[node] = []string{"no answer"}
	}
	if job == "deploy" {
		var value struct{ Hosts []cluster.ValueHost }
		v.isSuccess = callAgent(ts, "get", job) == "0" && v.isSuccess
		ts.Check(json.Unmarshal([]byte(ts.ReadFile("stdout")), &value))
		for _, h := range value.Hosts {
			if h.Verdict != "done" {
				v.words[h.Node] = append(v.words[h.Node], h.Verdict)
			}
		}
	}
	v.isSuccess = v.isSuccess && len(v.words) == 0
	return v
}

// compareJobList reads the page between two equal answers of the commands, so the page must agree at its first attempt.
func compareJobList(ts *testscript.TestScript, console string) {
	ask := func() map[string]jobVerdict {
		return map[string]jobVerdict{"backup": askForVerdict(ts, "backup"), "deploy": askForVerdict(ts, "deploy")}
	}
	const maxAttempts = 20
	before := ask()
	for range maxAttempts {
		cmdBrowse(ts, []string{console, "jobs"})
		cmdShows(ts, []string{".jobs", "backup"})
		var rows []struct {
			Job, Result string
			IsGreen     bool
			OtherHosts  []string // without a green icon
		}
		ts.Check(json.Unmarshal([]byte(stateOf(ts).browser.Evaluate(`JSON.stringify(
			[...document.querySelectorAll('.jobs > li')].map(row => ({
				job: row.querySelector('.job').textContent,
				result: row.querySelector('.result').textContent.toLowerCase(),
				isGreen: row.firstChild.matches('.good'),
				otherHosts: [...row.querySelectorAll('.host:not(:has(.good))')].map(host => host.textContent).sort(),
			})))`)), &rows))
		if after := ask(); !reflect.DeepEqual(before, after) {
			before = after
			continue
		}
		ts.Logf("rows: %+v", rows)
		if len(rows) != len(before) || (rows[0].IsGreen && !rows[1].IsGreen) {
			ts.Fatalf("got the rows %+v, expected one for each job, and the green rows last", rows)
		}
		for _, row := range rows {
			expected := before[row.Job]
			isEqual := row.IsGreen == expected.isSuccess &&
				slices.Equal(row.OtherHosts, slices.Sorted(maps.Keys(expected.words)))
			for node, words := range expected.words {
				phrase := regexp.MustCompile("(" + strings.Join(words, "|") + ") (on|from) [^;]*" + node)
				isEqual = isEqual && phrase.MatchString(row.Result)
			}
			if !isEqual {
				ts.Fatalf("got the row %+v, expected %+v", row, expected)
			}
		}
		return
	}
	ts.Fatalf("the answers of the commands have changed %d times", maxAttempts)
}
