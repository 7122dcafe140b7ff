package runner

import (
	"bytes"
	"slices"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

// This file decides which texts of runs a client may read.

// reader is the caller who receives a report.
type reader struct {
	token    *rpcauth.Token // nil for the host socket
	hasValue func(name string) bool
}

func (r *Runner) newReader(token *rpcauth.Token) reader {
	return reader{token: token, hasValue: r.hasValue}
}

func (rd reader) canMonitor() bool {
	return rd.token == nil || rd.token.Require(rpcauth.Grant(rpcauth.Monitor)) == nil
}

// mayReadName reports whether the reader may see the jobs and the reasons for an event or a value.
func (rd reader) mayReadName(name string) bool {
	return rd.token == nil || rd.token.RequireValueRead(name) == nil
}

func (rd reader) isClientOf(run handler.Run) bool {
	return rd.token != nil && bytes.Equal(run.Event.ClientKey, rd.token.Key)
}

// mayReadText reports whether the reader may see the payload or the argument of a run. Threat L15: another client's
// payload may be confidential. But each client of a value or a version must notice a rollback.
func (rd reader) mayReadText(run handler.Run) bool {
	return rd.canMonitor() || rd.isClientOf(run) || run.TakesVersion || rd.hasValue(run.Event.Name)
}

// mayReadOutput reports whether the reader may see the output and the notes of a run.
func (rd reader) mayReadOutput(run handler.Run) bool {
	// A refusal lists the choices. Only its own client is known to have passed the check of signers.
	return rd.canMonitor() || run.ShowsOutput || (run.Refusal == outcome.RefusedPayload && rd.isClientOf(run))
}

// hideTexts removes the payloads of other clients from the progress of a name, by the rule of mayReadText.
func (r *Runner) hideTexts(progress *secgossipv1.ValueProgress, rd reader) {
	name := progress.GetName()
	if rd.canMonitor() || rd.hasValue(name) {
		return
	}
	list := r.engine.Runs(handler.RunFilter{Name: name})
	if slices.ContainsFunc(list.Jobs, func(job handler.Spec) bool { return job.TakesVersionFrom(name) }) {
		return
	}
	progress.Reason = "" // belongs to a value that was unset, and may quote a payload
	for _, text := range []*[]byte{
		&progress.CompletedText, &progress.FailedText, &progress.ActiveText, &progress.Rollout.EventText,
	} {
		isOwn := slices.ContainsFunc(list.Runs, func(run handler.Run) bool {
			isQueuedText := run.Event.Input != nil && bytes.Equal(run.Event.Input.RestorePayload(), *text)
			return rd.isClientOf(run) && (isQueuedText || bytes.Equal(run.Event.Text, *text))
		})
		if !isOwn {
			*text = nil
		}
	}
}
