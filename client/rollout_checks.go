package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/reconcile"
	"github.com/secgossip/secgossip/rpcauth"
)

// valueAnswers holds the answers to rpcauth.ValueQuery, by host.
type valueAnswers map[string]*secgossipv1.ValueProgress

// awaitTargets updates the targets, and returns their progress for the rollout's name. If all remaining
// targets count as alive but do not answer, it waits for them. Otherwise they would all run the stored value
// at the same time.
func (r *rollout) awaitTargets(ctx context.Context) (answers valueAnswers, err error) {
	for deadline := r.deadline(); ; {
		begun := time.Now()
		err = r.connection.repeat(ctx, deadline, func() (_ bool, err error) {
			answers, err = r.surveyTargets(ctx)
			return len(r.listHosts(StateNotStarted)) == 0 && len(r.listHosts(StateOff)) > 0, err
		})
		isSilent := len(r.listHosts(StateNotStarted)) == 0 && len(r.listHosts(StateNoAnswer)) > 0
		if err == nil && time.Since(begun) > maxSurveyAge && r.hasLostNextHost(ctx) {
			isSilent = true
		}
		if err != nil || !isSilent || !time.Now().Before(deadline) || !retry.Sleep(ctx, reconnectPause) {
			return answers, cmp.Or(err, ctx.Err())
		}
	}
}

// maxSurveyAge is how long surveyTargets may take before its first answers count as outdated. The call takes
// seconds if a crashed host still counts as alive.
const maxSurveyAge = 250 * time.Millisecond

// hasLostNextHost reports whether a host of the next step no longer answers. Without this check, a host that
// went down before its step would stop the rollout.
func (r *rollout) hasLostNextHost(ctx context.Context) bool {
	next := r.listHosts(StateNotStarted)
	if len(next) == 0 {
		return false
	}
	query := r.presenceQuery()
	query.Nodes = next[:min(len(next), max(1, r.options.Hosts), rpcauth.MaxQueryNodes)]
	missing, err := r.client.Ask(ctx, query, QueryCallbacks{})
	return err == nil && len(missing) > 0
}

// presenceQuery returns a query that each live target acknowledges. Agents of all versions accept this query
// from a client that may fire events.
func (r *rollout) presenceQuery() rpcauth.QueryRequest {
	return rpcauth.QueryRequest{
		Name: rpcauth.OutcomeQuery, Payload: outcome.EncodeQuestion([]outcome.ID{outcome.StorageID()}), Ack: true,
		Tags: r.request.Tags, Timeout: min(r.client.timeout(), progressTimeout),
	}
}

// surveyTargets updates r.present, and the states of the targets that have had no step yet.
func (r *rollout) surveyTargets(ctx context.Context) (valueAnswers, error) {
	query := r.presenceQuery()
	isLive := make(map[string]bool)
	missing, err := r.client.Ask(ctx, query, QueryCallbacks{Replied: func(reply Reply) { isLive[reply.Node] = true }})
	if err != nil {
		return nil, err
	}
	listed, err := r.readValue(ctx)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(r.hosts, func(_ string, host RolloutHost) bool { return host.EventID == "" })
	var awaited []string
	for _, node := range slices.AppendSeq(missing, maps.Keys(isLive)) {
		if len(r.request.Nodes) > 0 && !slices.Contains(r.request.Nodes, node) {
			continue
		}
		state := StateNoAnswer
		if isLive[node] {
			state = StateNotStarted
		} else if listed == nil || slices.Contains(listed.GetAbsentNodes(), node) {
			state = StateOff
		}
		if r.hosts[node].EventID == "" {
			r.hosts[node] = RolloutHost{HostResult: HostResult{Node: node, State: state}}
		}
		if isLive[node] && listed != nil && !slices.Contains(listed.GetOlderNodes(), node) {
			awaited = append(awaited, node)
		}
	}
	return r.askAboutName(ctx, awaited)
}

// readValue updates r.present. In FireRolling, it returns nil and no error if the agent is too old for values.
func (r *rollout) readValue(ctx context.Context) (*secgossipv1.ListValuesResponse, error) {
	listed, err := r.client.listValue(ctx, r.request.Name)
	if err != nil && (r.isForValue || connect.CodeOf(err) != connect.CodeUnimplemented) {
		return nil, err
	}
	r.present = nil
	if len(listed.GetValues()) > 0 {
		r.present = listed.GetValues()[0]
	}
	return listed, nil
}

// askAboutName returns the progress of nodes for the rollout's name. It sends no query if the payload is not
// a valid text for a value.
func (r *rollout) askAboutName(ctx context.Context, nodes []string) (valueAnswers, error) {
	answers := make(valueAnswers)
	if len(nodes) == 0 || !reconcile.IsText(r.request.Payload) {
		return answers, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	query := rpcauth.QueryRequest{
		Name: rpcauth.ValueQuery, Payload: []byte(r.request.Name), Timeout: min(r.client.timeout(), progressTimeout),
	}
	_, err := r.client.Ask(ctx, query, QueryCallbacks{Replied: func(reply Reply) {
		answer := new(secgossipv1.ValueProgress)
		if reply.Kind == Answer && slices.Contains(nodes, reply.Node) && proto.Unmarshal(reply.Payload, answer) == nil {
			answers[reply.Node] = answer
		}
		if len(answers) == len(nodes) {
			cancel()
		}
	}})
	if len(answers) == len(nodes) {
		return answers, nil
	}
	return answers, err
}

// hasValueChanged reports whether another client has set or unset the value after the start.
func (r *rollout) hasValueChanged() bool {
	return r.present.GetId() != r.first.GetId() && (r.present == nil || r.present.GetNumber() >= r.valueNumber())
}

// isStoredByOther reports whether another client has meanwhile stored the same text. Hosts then run that value.
func (r *rollout) isStoredByOther() bool {
	return r.isForValue && r.hasValueChanged() && bytes.Equal(r.present.GetText(), r.request.Payload)
}

// checkHosts returns an error if a later change has overtaken the rollout, or if a host cannot take part.
func (r *rollout) checkHosts(answers valueAnswers) error {
	name := r.request.Name
	if r.hasValueChanged() && !r.isStoredByOther() {
		return valueChangedError(name)
	}
	for _, node := range slices.Sorted(maps.Keys(answers)) {
		answer, host := answers[node], r.hosts[node]
		facts := answer.GetRollout()
		text := answer.GetCompletedText()
		if facts.GetEventLtime() > r.eventTimes[node] {
			text = facts.GetEventText()
		}
		isBusy := answer.GetState() == StateFailed || answer.GetState() == StateRunning && len(r.eventTimes) == 0
		switch {
		case host.State == StateDone && len(text) > 0 && !bytes.Equal(text, r.request.Payload):
			return fmt.Errorf("%w, which has sent %q to %s", ErrRolloutOvertaken, text, node)
		case !r.isForValue:
		case facts.GetLacksEventFilter():
			return missingFilterError(name, node)
		case facts == nil && isBusy && host.EventID == "":
			return problem.New(
				fmt.Errorf("%s is too old to stop trying the present value, and would undo the rollout", node),
				"upgrade secgossip there, or first run {}", problem.Here("secgossip unset {1}", name))
		}
	}
	return nil
}

// checkStep returns an error unless all hosts of a step have succeeded. answers are from before the step.
func (r *rollout) checkStep(ctx context.Context, nodes []string, answers valueAnswers) error {
	var failed []string
	for _, node := range nodes {
		host, answer := r.hosts[node], answers[node]
		isOlder := answer != nil && answer.GetRollout() == nil
		host.IsOlder = isOlder && host.State == StateDone
		r.hosts[node] = host
		hasValueHandler := answer.GetState() != "" && answer.GetState() != StateNoHandler
		if r.isForValue && isOlder && hasValueHandler && host.State == StateNoHandler {
			return missingFilterError(r.request.Name, node)
		}
		if !host.IsOK() {
			failed = append(failed, node)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	_, _ = r.readValue(ctx) // a later value explains why hosts have skipped or canceled the step
	switch {
	case r.isStoredByOther() && slices.Equal(failed, r.listHosts(StateNotRun)):
		return nil
	case r.hasValueChanged() && !r.isStoredByOther():
		return valueChangedError(r.request.Name)
	}
	return stoppedAtError(failed)
}

// stoppedAtError returns the error for the hosts that have stopped the rollout, or nil if there are none.
func stoppedAtError(nodes []string) error {
	if len(nodes) == 0 {
		return nil
	}
	return fmt.Errorf("%w at %s", ErrRolloutStopped, strings.Join(nodes, ", "))
}

func valueChangedError(name string) error {
	return fmt.Errorf("%w, which has changed the value of %s", ErrRolloutOvertaken, name)
}

func missingFilterError(name, node string) error {
	return problem.New(fmt.Errorf("a handler on %s has the filter set:%s without user:%[2]s", node, name),
		"write `on: [set:{}, user:{}]` there, and reload the agent", name, name)
}

func noHandlerError(name string) error {
	return problem.New(errors.New("no live host has a handler for this name: nothing was changed"),
		"write `on: [set:{}, user:{}]` for a handler, and reload the agent", name, name)
}
