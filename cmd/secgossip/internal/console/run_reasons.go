package console

import (
	"fmt"
	"maps"
	"slices"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

// maxReasons limits the lines of PrintReasons, because each host may have another reason.
const maxReasons = 8

// reasonPrefixes introduces the reason of each state whose error does not contain that reason.
var reasonPrefixes = map[verdict.State]string{
	verdict.Failed:  "the job failed: ",
	verdict.Stopped: "the job did not finish: ",
	verdict.Failing: "a job has not succeeded: ",
	verdict.Skipped: "the job will not run: ",
	verdict.Blocked: "the event is waiting for a job: ",
}

// PrintReasons prints why the jobs for an event have not succeeded. Hosts with the same reason share a line.
func (p *RunPrinter) PrintReasons(hosts map[string]verdict.Host) {
	hostsByText := make(map[string][]string)
	for _, node := range slices.Sorted(maps.Keys(hosts)) {
		host := hosts[node]
		prefix, hasPrefix := reasonPrefixes[host.State]
		isInNotes := (host.State == verdict.Failed || host.State == verdict.Stopped) && p.hasPrintedFailureNotes(node)
		if hasPrefix && host.Reason != "" && !isInNotes {
			text := prefix + term.SafeText(host.Reason)
			hostsByText[text] = append(hostsByText[text], term.SafeText(node))
		}
	}
	texts := slices.Sorted(maps.Keys(hostsByText))
	for _, text := range texts[:min(len(texts), maxReasons)] {
		p.Print(fmt.Sprintf("secgossip: on %s, %s", term.JoinHosts(hostsByText[text]), text))
	}
	if omitted := len(texts) - maxReasons; omitted > 0 {
		p.Print(fmt.Sprintf("secgossip: omitted %d more reasons; --json shows the reason of each host", omitted))
	}
}

// hasPrintedFailureNotes reports whether p has printed the notes of a failed run of node.
func (p *RunPrinter) hasPrintedFailureNotes(node string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, run := range p.printedRuns {
		if key.Node == node && run.hasFailureNotes {
			return true
		}
	}
	return false
}
