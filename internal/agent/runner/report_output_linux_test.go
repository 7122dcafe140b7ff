package runner

import (
	"crypto/ed25519"
	"encoding/hex"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/handler/action"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
)

// askForOutput asks for the runs of flush, with a query of the client ci.
func (s *flushScene) askForOutput(q question.Report) ([]*secgossipv1.RunOutput, error) {
	q.Name, q.NeedsOutput = "flush", true
	report, err := s.askForReport(s.ci, q.Request())
	return report.GetOutput(), err
}

func TestOnlyItsOwnClientReadsARefusal(t *testing.T) {
	s := newFlushScene(t)
	flush := action.Action{Name: "flush", Line: "true", User: strconv.Itoa(os.Geteuid())}
	_, err := s.engine.Update([]handler.Spec{{
		Program: "action flush", Shell: true, Filters: []handler.Filter{{Kind: handler.KindUser, Name: "flush"}},
		Settings:     handler.Settings{Actions: map[string]string{"flush": flush.Line}},
		AgentActions: action.Definitions{Direct: "flush", WithUser: map[string]action.Action{"flush": flush}},
	}}, handler.Settings{})
	check(t, err)
	own := [32]byte(s.ci.Key.Public().(ed25519.PublicKey))
	for key, want := range map[[32]byte]int{own: 1, {1}: 0} {
		e := handler.Event{Kind: handler.KindUser, Name: "flush", EventID: idOfBatch(want), ClientKey: key}
		e.Payload = []byte("x")
		s.engine.Deliver(e, handler.Delivery{})
		runs, err := s.askForOutput(question.Report{})
		if err != nil || len(runs) != 1 || len(runs[0].GetNotes()) != want {
			t.Errorf("own event: %t: got %v and %v, want a run with %d notes", key == own, runs, err, want)
		}
	}
}

func TestSecondPollRepeatsNoOutput(t *testing.T) {
	needConfinement(t)
	s := newFlushScene(t)
	_, err := s.engine.Update([]handler.Spec{{
		Program: "echo hello", Shell: true, Filters: []handler.Filter{{Kind: handler.KindUser, Name: "flush"}},
		Settings: handler.Settings{ShowOutput: true},
	}}, handler.Settings{})
	check(t, err)
	s.engine.Deliver(handler.Event{Kind: handler.KindUser, Name: "flush", EventID: idOfBatch(1)}, handler.Delivery{})
	asked := question.Report{IDs: []outcome.ID{outcomeNumber(1 << 8)}}
	poll := func() []*secgossipv1.RunOutput {
		runs, err := s.askForOutput(asked)
		check(t, err)
		return runs
	}
	runs := poll()
	for deadline := time.Now().Add(time.Minute); len(runs) == 0 || runs[0].GetActive(); runs = poll() {
		if time.Now().After(deadline) {
			t.Fatalf("got %v, want a finished run", runs)
		}
		time.Sleep(10 * time.Millisecond)
	}
	run := question.NewRun("web-1", 0, runs[0].GetBegin().AsTime())
	asked.Offsets = []*secgossipv1.OutputOffset{{Run: run.Hash(), Stdout: 2}}
	if got := poll()[0]; string(got.GetStdout()) != "llo\n" || got.GetStdoutSize() != 6 {
		t.Errorf("got %v, want the last 4 of 6 bytes", got)
	}
}

// The list is sorted by the end of the runs, so that a report that is too long loses the oldest runs.
func TestCallerGetsOnlyTheOutputOfItsEvent(t *testing.T) {
	s := newDeployScene(t)
	var ids []outcome.ID
	names := make(map[string]string)
	for _, name := range []string{"first", "second", "active"} {
		raw := signDeploy(t, s.Runner, time.Now(), false)
		id := idOf(t, raw)
		ids, names[hex.EncodeToString(id[:])] = append(ids, id), name
		if name == "active" {
			s.beginJob(raw)
		} else {
			s.deliver(link.SignedEvent{Raw: raw})
		}
	}
	list := func(ids ...outcome.ID) (got string) {
		asked := new(secgossipv1.RunQuestion)
		for _, id := range ids {
			asked.Events = append(asked.Events, id[:])
		}
		for _, run := range s.listOutput("deploy", asked, reader{}) {
			got += fmt.Sprintf("%s:%s ", names[run.GetId()], strings.TrimSpace(string(run.GetStdout())))
		}
		return got
	}
	awaitStep(t, "the output of the active run", func() bool { return strings.Contains(list(), "active:hello") })
	for expected, got := range map[string]string{
		"first:hello active: ":              list(ids[0]),
		"first:hello second:hello active: ": list(ids[1], ids[0]),
		"second:hello active:hello ":        list(),
	} {
		if got != expected {
			t.Errorf("got %q, expected %q", got, expected)
		}
	}
}
