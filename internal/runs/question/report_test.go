package question

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

func TestReportForAnotherQuestionIsRefused(t *testing.T) {
	oneEvent, value := []*secgossipv1.EventState{{HasRecord: true}}, new(secgossipv1.ValueProgress)
	forEvent, forValue := Report{IDs: []outcome.ID{{1}}}, Report{Name: "deploy", NeedsProgress: true}
	runs := slices.Repeat([]*secgossipv1.JobState{{}}, outcome.MaxListedRuns+1)
	for name, c := range map[string]struct {
		asked   Report
		report  *secgossipv1.RunReport
		isValid bool
	}{
		"event":            {forEvent, &secgossipv1.RunReport{Events: oneEvent}, true},
		"value":            {forValue, &secgossipv1.RunReport{Name: "deploy", Value: value}, true},
		"no event":         {forEvent, new(secgossipv1.RunReport), false},
		"two events":       {forEvent, &secgossipv1.RunReport{Events: slices.Repeat(oneEvent, 2)}, false},
		"another name":     {forValue, &secgossipv1.RunReport{Name: "other", Value: value}, false},
		"without progress": {forValue, &secgossipv1.RunReport{Name: "deploy"}, false},
		"most runs":        {Report{}, &secgossipv1.RunReport{Runs: runs[1:]}, true},
		"too many runs":    {Report{}, &secgossipv1.RunReport{Runs: runs}, false},
	} {
		payload, _ := proto.Marshal(c.report)
		if _, err := c.asked.ParseAnswer(payload); (err == nil) != c.isValid {
			t.Errorf("%s: got %v, expected a valid report: %t", name, err, c.isValid)
		}
	}
}

func TestMalformedQuestionIsRefused(t *testing.T) {
	for expected, asked := range map[string]*secgossipv1.RunQuestion{
		"ids of 16 bytes":   {Events: [][]byte{{1}}},
		"at most 16 ids":    {Events: slices.Repeat([][]byte{make([]byte, 16)}, 17)},
		"is 0 bytes long":   {Progress: true},
		"must begin with a": {Name: "*"},
		"name of one job":   {Runs: true},
		`"user:a=/x"`:       {Name: "user:a=/x", Runs: true, Output: true},
	} {
		payload, _ := proto.Marshal(asked)
		if _, err := ParseReport(payload); err == nil || !strings.Contains(err.Error(), expected) {
			t.Errorf("%v: got %v, expected %q", asked, err, expected)
		}
	}
}

func TestHostReadsEachQuestionAsItWasAsked(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		sent := Report{
			IDs: make([]outcome.ID, random.IntN(outcome.MaxEvents+1)), Name: fmt.Sprint("job-", random.Int()),
			ValueNumber: random.Uint64(), NeedsOutput: random.IntN(2) == 0, NeedsRuns: random.IntN(2) == 0,
		}
		run := NewRun("a", random.Uint32(), time.UnixMicro(random.Int64()))
		sent.Offsets = []*secgossipv1.OutputOffset{{Run: run.Hash() + 1}, {Run: run.Hash(), Stderr: random.Uint64()}}
		got, err := ParseReport(sent.Request().Payload)
		if err != nil || len(got.GetEvents()) != len(sent.IDs) || got.GetName() != sent.Name ||
			got.GetValueNumber() != sent.ValueNumber || got.GetOutput() != sent.NeedsOutput ||
			got.GetRuns() != sent.NeedsRuns || !proto.Equal(run.FindOffset(got.GetOffsets()), sent.Offsets[1]) {
			t.Fatalf("got %v (%v), expected %+v", got, err, sent)
		}
	}
}

func FuzzQuestionHasOnlyValidIDsAndNames(f *testing.F) {
	f.Add(Report{IDs: []outcome.ID{{1}}, Name: "deploy", NeedsProgress: true}.Request().Payload)
	f.Add([]byte("\x0a\x01x"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		asked, _ := ParseReport(payload)
		for _, id := range asked.GetEvents() {
			if len(id) != len(outcome.ID{}) {
				t.Errorf("got the id %x, expected 16 bytes", id)
			}
		}
		mayNameJob := asked.GetRuns() && !asked.GetOutput() && !asked.GetProgress()
		if err := rpcauth.CheckEventName(asked.GetName()); asked.GetName() != "" && !mayNameJob && err != nil {
			t.Errorf("got the name %q, expected a valid name: %v", asked.GetName(), err)
		}
	})
}
