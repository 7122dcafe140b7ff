package runner

import (
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/completion"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/secgossip"
)

// valueSet holds the values that the network process has sent. Only the goroutine of Serve uses it.
type valueSet struct {
	message        link.Values
	verifiedValues []verifiedValue
}

// verifiedValue is a value with the result of its verification.
type verifiedValue struct {
	event   handler.Event
	refusal string // why no handler may run for the value; empty if handlers may run
}

func (r *Runner) setValues(m *link.Values) error {
	r.beginOnce.Do(r.beginRuns)
	r.values.message = *m
	r.applyValues()
	return nil
}

// applyValues verifies the values and passes them to the handlers. It does not trust the network process: a value needs
// the signature of a keeper, and its client must not be evicted. Call it again when the tags have changed.
func (r *Runner) applyValues() {
	var runnable []handler.Event
	r.values.verifiedValues = nil
	for pair := range slices.Chunk(r.values.message.Items, 2) {
		v, err := secgossip.VerifyValue(r.publicIdentity.Trust, pair[0], pair[1], time.Now())
		one := verifiedValue{event: handler.Event{
			Kind: handler.KindValue, Name: v.Name, Payload: v.Text, LTime: v.Number, EventID: hex.EncodeToString(v.ID[:]),
			Principal: v.Principal, TokenID: hex.EncodeToString(v.TokenID[:]), Origin: v.Keeper,
			ClientKey: v.ClientKey, Issuer: v.Issuer, TokenBegin: v.TokenBegin,
			SelfName: string(r.publicIdentity.Name), SelfTags: r.tags,
		}}
		switch {
		case err != nil:
			one.refusal = fmt.Sprintf("the value does not verify: %v", err)
		case v.IsRevoked:
			one.refusal = fmt.Sprintf("its client %s was evicted", v.Principal)
		case r.values.message.IsCurrent && len(v.Text) > 0:
			runnable = append(runnable, one.event)
		}
		r.values.verifiedValues = append(r.values.verifiedValues, one)
	}
	r.folder.awaitUpdate()
	r.handlers.SetValues(runnable)
}

// retryRefusedValues verifies the values again if one was refused, because the clock may have been wrong.
func (r *Runner) retryRefusedValues() {
	if slices.ContainsFunc(r.values.verifiedValues, func(v verifiedValue) bool { return v.refusal != "" }) {
		r.applyValues()
	}
}

// listValueProgress returns the progress of the handlers with each value.
func (r *Runner) listValueProgress() (all []*secgossipv1.ValueProgress) {
	for _, v := range r.values.verifiedValues {
		p := r.handlers.ValueProgress(v.event)
		shown := &secgossipv1.ValueProgress{Name: link.TruncateText(v.event.Name, link.MaxName), Id: v.event.EventID, CompletedText: p.Text}
		switch {
		case p.Handlers == 0:
			shown.State = completion.StateNoHandler
		case p.Completed == p.Handlers:
			shown.State = completion.StateDone
		case v.refusal != "":
			shown.State, shown.Reason = completion.StateNotRun, link.TruncateText(v.refusal, link.MaxName)
		case !r.values.message.IsCurrent:
			shown.State = completion.StateStarting
		case p.Failure != "":
			shown.State, shown.Reason, shown.NextRun = completion.StateFailed, link.TruncateText(p.Failure, link.MaxName), timestamp(p.NextRun)
		default:
			shown.State = completion.StateRunning
		}
		all = append(all, shown)
	}
	return all
}
