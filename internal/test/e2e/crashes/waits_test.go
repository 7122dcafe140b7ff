package crashes

import (
	"regexp"
	"strings"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// sendAndCompare sends a request and waits briefly for its jobs. It checks each host's state, the output and the exit
// code.
func (tr *trial) sendAndCompare(at *lab.Node, r *request) {
	flags := []string{"--output", "--wait=done:2s"}
	if r.isValue {
		flags = []string{"--wait", "--timeout=5s"}
	}
	result := tr.send(at, r, flags...)
	done := 0
	for _, h := range result.Hosts {
		switch h.State {
		case "done":
			done++
			r.hosts[h.Node].isDone = true
			if !tr.hasEntry(h.Node, endMark, r) {
				tr.Errorf("%v is done on %s, want its end in the ledger", r, h.Node)
			}
			if !r.isValue {
				tr.checkOutput(h.Node, r, result)
			}
		case "not run":
			r.hosts[h.Node].isRuledOut = true
		case "no handler":
			tr.Errorf("%v has no handler on %s, want the state of its job", r, h.Node)
		}
	}
	if (result.exitCode == 0) != (done == len(tr.nodes)) {
		tr.Errorf("%v got %+v, want exit code 0 exactly if all hosts are done", r, result)
	}
}

// checkOutput checks that `event --output` has printed all output of a finished run, or has marked it as incomplete.
func (tr *trial) checkOutput(host string, r *request, result reply) {
	got, want := result.Output[host].Stdout, "first:"+r.argument+"\nlast:"+r.argument+"\n"
	isMarked := regexp.MustCompile(host + ".*output may be incomplete").MatchString(result.stderr) // has no JSON form
	if got != want && !(isMarked && strings.HasPrefix(want, got)) {
		tr.Errorf("the output of %v on %s is %q, want %q:\n%s", r, host, got, want, result.stderr)
	}
}
