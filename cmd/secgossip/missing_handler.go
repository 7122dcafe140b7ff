package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

const (
	// explanationTimeout is how long hosts have to explain a missing handler. A healthy host needs milliseconds.
	explanationTimeout = time.Second

	// maxExplanations limits the reasons that a command prints, because each host may have other reasons.
	maxExplanations = 8
)

// handlerSearch holds the answers of the hosts that have no handler for a name, keyed by host.
type handlerSearch map[string]*secgossipv1.ValueProgress

// askAboutName passes the answers to a question.Value to take, until take returns false. The grant for an event
// allows this query. It ignores errors, because the answers only improve a message.
func (s *session) askAboutName(ctx context.Context, name string, take func(string, *secgossipv1.ValueProgress) bool) {
	_, _ = question.AskUntil(ctx, s.sendQuestion, question.Value{Name: name, Timeout: explanationTimeout},
		func(node string, answer *secgossipv1.ValueProgress) bool { return !take(node, answer) })
}

// explainMissingHandlers prints why the hosts in without have no handler for name. hosts is the number of all
// targets. The result is true if no target has a handler and a reason was printed.
func (e *env) explainMissingHandlers(ctx context.Context, s *session, name string, hosts int, without []string) bool {
	if len(without) == 0 {
		return false
	}
	search := make(handlerSearch)
	s.askAboutName(ctx, name, func(node string, answer *secgossipv1.ValueProgress) bool {
		if slices.Contains(without, node) {
			search[node] = answer
		}
		return len(search) < len(without)
	})
	isExplained := e.warnOfUnusedFiles(search)
	if similar := search.findSimilarName(); similar != "" && len(without) == hosts {
		e.warn(fmt.Sprintf("no host has a handler for %s. Do you mean %s?", safeText(name), safeText(similar)))
		isExplained = true
	}
	return isExplained && len(without) == hosts
}

// roleTag is the tag that names the purpose of a host by convention.
const roleTag = "role"

// dropHintIf returns err without its general hint if the command has already printed the specific fix.
func dropHintIf(isExplained bool, err error) error {
	if hinted, ok := errors.AsType[*problem.Problem](err); ok && isExplained {
		return hinted.Err
	}
	return err
}

// warnOfUnhandledValue prints a warning if no host has a handler for a value, and a mistake is the likely reason.
func (e *env) warnOfUnhandledValue(ctx context.Context, s *session, name string) {
	search, isHandled := make(handlerSearch), false
	s.askAboutName(ctx, name, func(node string, answer *secgossipv1.ValueProgress) bool {
		search[node], isHandled = answer, isHandled || !verdict.LacksValueHandler(answer)
		return !isHandled
	})
	if isHandled {
		return
	}
	e.warnOfUnusedFiles(search)
	if similar := search.findSimilarName(); similar != "" {
		e.warn("no host has a handler for {}. Do you mean {}? {} removes this value", name, safeText(similar),
			problem.Here("secgossip unset {1}", name))
	}
}

// warnOfUnusedFiles prints each unused file with its hosts and its fix. It reports whether there was such a file.
func (e *env) warnOfUnusedFiles(search handlerSearch) bool {
	hostsByText := make(map[string][]string)
	for _, node := range slices.Sorted(maps.Keys(search)) {
		for _, file := range search[node].GetUnusedFiles() {
			text := safeText(file.GetReason()) + "; fix there: " + safeText(file.GetFix())
			hostsByText[text] = append(hostsByText[text], safeText(node))
		}
	}
	texts := slices.Sorted(maps.Keys(hostsByText))
	for _, text := range texts[:min(len(texts), maxExplanations)] {
		e.warn(fmt.Sprintf("on %s, %s", strings.Join(hostsByText[text], ", "), text))
	}
	return len(texts) > 0
}

// findSimilarName returns a handled name that resembles the requested name, or "" if there is none.
func (search handlerSearch) findSimilarName() string {
	for _, node := range slices.Sorted(maps.Keys(search)) {
		if similar := search[node].GetSimilarName(); similar != "" {
			return similar
		}
	}
	return ""
}
