package runner

import (
	"encoding/hex"
	"slices"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
)

// This file adds the output of runs to a report.

// maxOutputSize limits the output in a report, so that the report fits into the 1 MiB of a reply.
const maxOutputSize = 850 << 10

// listOutput returns the runs for a name, with the output that the reader may see and has not received yet.
func (r *Runner) listOutput(name string, asked *secgossipv1.RunQuestion, rd reader) (list []*secgossipv1.RunOutput) {
	isRequested := func(run handler.Run) bool {
		hasID := func(id []byte) bool { return hex.EncodeToString(id) == run.Event.EventID() }
		return len(asked.GetEvents()) == 0 || slices.ContainsFunc(asked.GetEvents(), hasID)
	}
	for _, run := range r.listLatestOutputs(name, len(asked.GetEvents()) > 0) {
		if !isRequested(run) && !run.Output.IsActive {
			continue
		}
		output := *run.Output
		if !isRequested(run) { // the active run only explains a delay
			output.Stdout, output.Stderr = handler.Output{}, handler.Output{}
		}
		if !rd.mayReadText(run) {
			output.Text = nil
		}
		run.Output = &output
		id := question.NewRun(string(r.verifier.node), uint32(run.Number), output.Begin)
		list = append(list, encodeOutput(run, id.FindOffset(asked.GetOffsets()), rd.mayReadOutput(run)))
	}
	for proto.Size(&secgossipv1.RunReport{Output: list}) > maxOutputSize {
		list = list[1:]
	}
	return list
}

// listLatestOutputs returns the last finished run of each job for the events and values of a name, and then the active
// runs. If isPerID is true, each event and each value has its own last run.
func (r *Runner) listLatestOutputs(name string, isPerID bool) []handler.Run {
	var finished, active []handler.Run
	for _, run := range r.engine.Runs(handler.RunFilter{Name: name, HasOutput: true}).Runs {
		isReplaced := func(earlier handler.Run) bool {
			return earlier.Number == run.Number && (!isPerID || earlier.Event.EventID() == run.Event.EventID())
		}
		switch {
		case run.Event.Name != name, !run.Event.IsEvent() && !run.Event.IsValue():
		case run.Output.IsActive:
			active = append(active, run)
		default:
			finished = append(slices.DeleteFunc(finished, isReplaced), run)
		}
	}
	return append(finished, active...)
}

// encodeOutput converts a run for the API. The run's notes are treated as output, because they quote paths
// and messages of the program.
func encodeOutput(run handler.Run, received *secgossipv1.OutputOffset, isReadable bool) *secgossipv1.RunOutput {
	output := run.Output
	shown := &secgossipv1.RunOutput{
		Id: run.Event.EventID(), Handler: uint32(run.Number), Job: link.TruncateText(run.JobName, link.MaxName),
		Begin: timestamp(output.Begin), Text: output.Text, IsAction: run.IsAction, Hidden: !isReadable,
		Active: output.IsActive, Failed: !output.IsActive && !output.IsDone(),
		Incomplete: output.IsIncomplete || output.HasHostNotes,
	}
	switch {
	case isReadable:
		shown.Stdout, shown.StdoutSize = cutTail(output.Stdout, received.GetStdout())
		shown.Stderr, shown.StderrSize = cutTail(output.Stderr, received.GetStderr())
		shown.Action, shown.ActionOutput = output.FailedAction, output.ActionOutput
		shown.Notes = truncateNotes(output.Notes)
	case run.State == outcome.Stopped: // the history of the job shows the same cause
		shown.Hidden, shown.Notes = false, truncateNotes(output.Notes)
	case output.HasHostNotes:
		shown.Notes = truncateNotes(output.Notes)
	}
	return shown
}

// cutTail returns a stream from an offset, and the size of the whole stream. If the stream exceeds 64 KiB, only its
// last 32 KiB are available.
func cutTail(output handler.Output, offset uint64) (tail []byte, size uint64) {
	tail = output.Bytes()
	size = uint64(len(tail)) + uint64(output.Omitted)
	if output.Omitted > 0 {
		tail = output.Tail
	}
	newBytes := min(size-min(offset, size), uint64(len(tail)))
	return tail[len(tail)-int(newBytes):], size
}
