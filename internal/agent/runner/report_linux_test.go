package runner

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/handler/action"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// signQuery signs a query as a client.
func (s *flushScene) signQuery(as *homedir.Client, req rpcauth.QueryRequest) []byte {
	req.Cluster, req.Origin = as.Trust.Cluster(), "web-1"
	raw, _, err := rpcauth.SignQuery(as.Key, must(s.t)(homedir.SigningToken(as, time.Now())), req, time.Now())
	check(s.t, err)
	return raw
}

// askForReport signs a query as a client, and passes it to the runner.
func (s *flushScene) askForReport(as *homedir.Client, req rpcauth.QueryRequest) (*secgossipv1.RunReport, error) {
	return s.reportRuns(s.t.Context(), &link.ReportRequest{Raw: s.signQuery(as, req)})
}

// issueClient returns a new client with one grant.
func (s *flushScene) issueClient(grant rpcauth.Grant) *homedir.Client {
	at := homedir.Home(filepath.Join(s.t.TempDir(), "reader"))
	order := homedir.ClientOrder{Name: pki.Name(fmt.Sprintf("reader-%x", grant)), Grants: []rpcauth.Grant{grant}}
	check(s.t, s.home.CA().IssueClient(s.t.Context(), at, order, nil, time.Now()))
	reader, err := at.Client().Load(time.Now())
	check(s.t, err)
	s.t.Cleanup(reader.Key.Destroy)
	return reader
}

// runFailingDeploy runs an event of the operator with the payload "secret". Its job prints "hello" and fails.
func (s *flushScene) runFailingDeploy(showsOutput bool) outcome.ID {
	_, err := s.engine.Update([]handler.Spec{{
		Name: "app", Program: "echo hello; exit 3", Shell: true, Settings: handler.Settings{ShowOutput: showsOutput},
		Filters: []handler.Filter{{Kind: handler.KindUser, Name: "deploy"}},
	}}, handler.Settings{})
	check(s.t, err)
	operator, token := operatorOf(s.t, s.Runner)
	req := rpcauth.EventRequest{
		Cluster: operator.Trust.Cluster(), Name: "deploy", Payload: []byte("secret"), Nodes: []string{"web-1"},
	}
	raw := must(s.t)(rpcauth.SignEvent(operator.Key, token, req, time.Now()))
	id := idOf(s.t, raw)
	check(s.t, s.runEvent(&link.SignedEvent{Raw: raw}))
	awaitStep(s.t, "the failed run", func() bool { return verdictOf(s.Runner, id) == verdict.Failed })
	return id
}

// Threat L15.
func TestReportShowsOnlyWhatTheGrantsAllow(t *testing.T) {
	needConfinement(t)
	for showsOutput, byGrant := range map[bool]map[rpcauth.Grant]string{
		false: {
			"query:_outcome": "failed web-1", "event:other": "failed web-1", "event:deploy": "failed web-1 app exit code 3",
			"monitor": "failed web-1 app exit code 3 hello secret",
		},
		true: {"event:other": "failed web-1", "event:deploy": "failed web-1 app exit code 3 hello"},
	} {
		s := newFlushScene(t)
		asked := question.Report{IDs: []outcome.ID{s.runFailingDeploy(showsOutput)}, NeedsTargets: true, NeedsOutput: true}
		for grant, expected := range byGrant {
			report, err := s.askForReport(s.issueClient(grant), asked.Request())
			check(t, err)
			got := ""
			for _, part := range []string{"failed", "web-1", "app", "exit code 3", "hello", "secret"} {
				if strings.Contains(report.String(), part) {
					got += " " + part
				}
			}
			if got != " "+expected {
				t.Errorf("%s, show-output %t: got %v, expected only %q", grant, showsOutput, report, expected)
			}
		}
	}
}

// Threat L15: the name of a job may be the name of another job's event.
func TestOutputOfAnotherNameStaysHidden(t *testing.T) {
	needConfinement(t)
	s := newFlushScene(t)
	s.runFailingDeploy(true)
	for name, expected := range map[string]int{"deploy": 1, "app": 0} {
		asked := question.Report{Name: name, NeedsOutput: true, NeedsRuns: true}
		report, err := s.askForReport(s.issueClient(rpcauth.EventGrant(name)), asked.Request())
		if err != nil || len(report.GetOutput()) != expected || len(report.GetRuns()) != expected {
			t.Errorf("%s: got %v and %v, expected %d runs with output", name, report, err, expected)
		}
	}
}

// The grant query:load covers each payload, so it must not reveal the runs for deploy.
func TestOnlyTheQueryForANameReturnsItsOutput(t *testing.T) {
	s := newFlushScene(t)
	if _, err := s.askForOutput(question.Report{}); err != nil {
		t.Errorf("got %v for the granted name, want its runs", err)
	}
	req := question.Report{Name: "deploy", NeedsOutput: true}.Request()
	req.Name = "load"
	const want = "does not ask for a report"
	if _, err := s.askForReport(s.ci, req); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestRolloutSeesALaterVersionButNoOtherArgument(t *testing.T) {
	for kind, want := range map[action.ArgumentType]string{action.Version: "v1", "choice": "", "address": ""} {
		spec := handler.Spec{Filters: []handler.Filter{{Kind: handler.KindUser, Name: "deploy"}}}
		spec.AgentActions = action.Definitions{
			Direct: "deploy", WithUser: map[string]action.Action{"deploy": {Rule: action.ArgumentRule{Type: kind}}},
		}
		facts := collectRolloutFacts("deploy", []handler.Spec{spec}, link.LatestEvent{LTime: 7, Text: []byte("v1")})
		if got := string(facts.GetEventText()); got != want {
			t.Errorf("%s: got the later text %q, want %q", kind, got, want)
		}
	}
}
