package runner

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/handler/action"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/rpcauth"
)

// secretText is the payload whose readers the tests determine. It is also a valid version.
const secretText = "v7.7.7"

// followDeploy replaces the jobs with a handler for the events and the values of "deploy".
func (s *flushScene) followDeploy(program string) {
	needConfinement(s.t)
	_, err := s.engine.Update([]handler.Spec{{
		Name: "app", Program: program, Shell: true,
		Filters: []handler.Filter{{Kind: handler.KindUser, Name: "deploy"}, {Kind: handler.KindValue, Name: "deploy"}},
	}}, handler.Settings{})
	check(s.t, err)
}

// storeValue passes a value for "deploy" to the runner. An empty text unsets it. Jobs run only if isCurrent is true.
func (s *flushScene) storeValue(text string, isCurrent bool) {
	raw, credential := signValue(s.t, s.home, text)
	check(s.t, s.setValues(&link.Values{Items: [][]byte{raw, credential}, IsCurrent: isCurrent}))
	if refusal := s.values.verifiedValues[0].refusal; refusal != "" {
		s.t.Fatalf("got the refusal %q, expected a valid value", refusal)
	}
}

// fireSecret delivers a "deploy" with secretText, as a client.
func (s *flushScene) fireSecret(as *homedir.Client) {
	req := rpcauth.EventRequest{Cluster: as.Trust.Cluster(), Name: "deploy", Payload: []byte(secretText)}
	raw := must(s.t)(rpcauth.SignEvent(as.Key, must(s.t)(homedir.SigningToken(as, time.Now())), req, time.Now()))
	check(s.t, s.runEvent(&link.SignedEvent{Raw: raw}))
}

// findSecret returns the parts of a full report for "deploy" in which a client sees secretText. Without a client, it
// asks as the host socket does.
func (s *flushScene) findSecret(as *homedir.Client) string {
	latest := link.LatestEvent{LTime: 7, Text: []byte(secretText)}
	report, err := s.reportProgress(s.t.Context(), &link.ProgressRequest{Name: "deploy", Latest: latest})
	if as != nil {
		asked := question.Report{Name: "deploy", NeedsOutput: true, NeedsProgress: true, NeedsRuns: true}
		raw := s.signQuery(as, asked.Request())
		report, err = s.reportRuns(s.t.Context(), &link.ReportRequest{Raw: raw, Latest: latest})
	}
	check(s.t, err)
	rollout := report.GetValue().GetRollout()
	if rollout.GetEventLtime() != latest.LTime {
		s.t.Errorf("got %v, expected the time of the latest event for each reader", rollout)
	}
	report.Value.Rollout = nil
	var parts []string
	for name, part := range map[string]*secgossipv1.RunReport{
		"list": {Runs: report.GetRuns()}, "output": {Output: report.GetOutput()}, "progress": {Value: report.GetValue()},
		"rollout": {Value: &secgossipv1.ValueProgress{Rollout: rollout}},
	} {
		if strings.Contains(part.String(), secretText) {
			parts = append(parts, name)
		}
	}
	slices.Sort(parts)
	return strings.Join(parts, " ")
}

// Threat L15.
func TestPayloadNeedsItsKeyOrMonitorOrAValue(t *testing.T) {
	const everywhere = "list output progress rollout"
	for program, hasEnded := range map[string]bool{"exit 0": true, "exit 3": true, "sleep 600": false} {
		s := newFlushScene(t)
		s.followDeploy(program)
		owner, other, monitor := s.issueClient("event:de*"), s.issueClient("event:deploy"), s.issueClient("monitor")
		if !hasEnded { // a name has no progress before its first value or finished run
			s.storeValue("", false)
		}
		s.fireSecret(owner)
		awaitStep(t, "the run", func() bool {
			runs := s.listLatestOutputs("deploy", false)
			return len(runs) == 1 && runs[0].State.IsOpen() != hasEnded
		})
		expect := func(reader string, as *homedir.Client, expected string) {
			t.Helper()
			if got := s.findSecret(as); got != expected {
				t.Errorf("%s: %s sees the payload in %q, expected %q", program, reader, got, expected)
			}
		}
		expect("a monitor", monitor, everywhere)
		expect("its client", owner, everywhere)
		expect("the host socket", nil, "list progress rollout")
		expect("another client", other, "")
		s.storeValue("v1", false)
		expect("another client, with a value,", other, everywhere)
		s.storeValue("", true)
		expect("another client, after an unset,", other, "")
	}
}

// A rollout must notice that another client has rolled back.
func TestEachClientOfANameSeesItsVersions(t *testing.T) {
	s := newFlushScene(t)
	deploy := action.Action{Name: "deploy", Line: "true", User: "nobody", Timeout: time.Minute}
	deploy.Rule.Type = action.Version
	if os.Geteuid() != 0 { // root takes no version
		deploy.User = strconv.Itoa(os.Geteuid())
	}
	_, err := s.engine.Update([]handler.Spec{{
		Program: "action deploy", Shell: true, Filters: []handler.Filter{{Kind: handler.KindUser, Name: "deploy"}},
		Settings:     handler.Settings{Actions: map[string]string{"deploy": deploy.Line}},
		AgentActions: action.Definitions{Direct: "deploy", WithUser: map[string]action.Action{"deploy": deploy}},
	}}, handler.Settings{})
	check(t, err)
	other := s.issueClient("event:deploy")
	if got := s.findSecret(other); got != "rollout" {
		t.Errorf("before the runner has the event: got the version in %q, expected it in the rollout", got)
	}
	s.fireSecret(s.issueClient("event:de*"))
	awaitStep(t, "the run", func() bool { return len(s.listLatestOutputs("deploy", false)) > 0 })
	if got := s.findSecret(other); !strings.HasPrefix(got, "list output") {
		t.Errorf("got the version in %q, expected it in the list and in the output", got)
	}
}

// Threat L15.
func TestHistoryShowsOnlyWhatTheGrantsAllow(t *testing.T) {
	own, other := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	run := func(name, argument string, key []byte, stopRefusal string) handler.Run {
		run := newRun(0, name, "")
		run.Argument, run.Event.ClientKey, run.StopRefusal = argument, key, stopRefusal
		return run
	}
	list := handler.RunList{
		Jobs: []handler.Spec{{Filters: []handler.Filter{{Kind: handler.KindValue, Name: "reset-prod"}}, Name: "app"}},
		Runs: []handler.Run{
			run("reset", "mine", own, ""), run("reset", "theirs", other, ""),
			run("reset-prod", "choice", other, ""), run("reset-prod", "choice", other, "another client"),
		},
	}
	for grant, expected := range map[rpcauth.Grant]string{
		"event:reset": ": reset mine,reset , ",
		"event:*":     "reset-prod: reset mine,reset ,reset-prod ,reset-prod ",
		"monitor":     "reset-prod: reset mine,reset theirs,reset-prod choice,reset-prod choice",
	} {
		report := new(secgossipv1.RunReport)
		addRuns(report, list, new(Runner).newReader(&rpcauth.Token{Key: own, Grants: []rpcauth.Grant{grant}}))
		var rows []string
		for _, run := range report.GetRuns() {
			rows = append(rows, run.GetEvent()+" "+string(run.GetText()))
		}
		if got := strings.Join(report.GetJobs()[0].GetValues(), ",") + ": " + strings.Join(rows, ","); got != expected {
			t.Errorf("%s: got %q, expected %q", grant, got, expected)
		}
	}
}
