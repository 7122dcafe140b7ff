package compat

import (
	"errors"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// testCommand compares secgossip's `serf` command, which calls the agent directly, with the real command,
// which calls the proxy. Both must have the same output and exit code.
func (c *cluster) testCommand(t *testing.T) {
	genuine := c.buildSerf(t)
	link := c.PathOf("serf")
	check(t, os.Symlink(c.Bin, link))
	run := func(program, rpc string, args []string) (said string, code int) {
		command := exec.CommandContext(t.Context(), program, args...)
		command.Env = append(os.Environ(), "SECGOSSIP_HOME="+c.PathOf("web-1"), "SERF_RPC_ADDR="+rpc)
		out, err := command.Output()
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			code = exit.ExitCode()
		} else {
			check(t, err)
		}
		return string(out), code
	}
	for _, line := range []string{
		"members", "members -detailed", "members -status=alive", "members -status failed -format json", "members -name web-2 -format=json", "members -tag role=w.*",
		"members -format xml",
		"event deploy", "event -coalesce=false deploy v1", "event", "event a b c",
		"query load", "query -format json load", "query -no-ack -node web-2 load", "query -tag role=e load", "query nobody", "query -relay-factor 300 load",
		"info", "info -format json",
		"join", "force-leave web-9", "force-leave", "tags -set zone=a -delete never", "tags",
		"keys -list", "keys -install AAAA", "keys", "rtt web-2 web-9", "rtt a b c", "reachability",
	} {
		t.Run(line, func(t *testing.T) {
			args := strings.Fields(line)
			theirs, theirCode := run(genuine, c.proxy, args)
			ours, ourCode := run(link, c.nodes[0].RPC, args)
			theirs, ours = normalizeOutput(theirs), normalizeOutput(ours)
			if theirs != ours || theirCode != ourCode {
				t.Errorf("Serf's ends with %d:\n%s\nours with %d:\n%s", theirCode, theirs, ourCode, ours)
			}
		})
	}
}

// normalizeOutput sorts lines and tags, masks numbers that vary between calls, and removes help texts.
func normalizeOutput(text string) string {
	text, _, _ = strings.Cut(text, "Usage:")
	text = regexp.MustCompile(`(_time|_queue|goroutines|health_score)("?[ :=]+"?)\d+`).ReplaceAllString(text, "$1$2N")
	text = regexp.MustCompile(`\w+=\w+(,\w+=\w+)+`).ReplaceAllStringFunc(text, func(tags string) string {
		return strings.Join(slices.Sorted(strings.SplitSeq(tags, ",")), ",")
	})
	text = strings.ReplaceAll(text, ",\n", "\n") // JSON has no comma after the last entry
	return strings.Join(slices.Sorted(strings.Lines(text)), "")
}
