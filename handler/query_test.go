package handler

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestQueryGetsOnlyTheFirstAnswer(t *testing.T) {
	query := Event{Kind: KindQuery, Name: "load", EventID: "q", Deadline: time.Now().Add(time.Hour)}
	printed := func(text string) Result {
		return Result{Event: query, Started: true, Stdout: Output{Head: []byte(text)}, answer: []byte(text)}
	}
	failed := printed("x")
	failed.ExitCode = 1
	long := printed("x")
	long.answer = nil
	user := printed("x")
	user.Event.Kind = KindUser
	for claim, test := range map[string]struct {
		handlers int
		results  []Result
		want     []string
	}{
		"the first output counts":              {2, []Result{printed("a"), printed("b")}, []string{"a"}},
		"one that printed nothing is none":     {2, []Result{printed(""), printed("b")}, []string{"b"}},
		"one that failed is none":              {2, []Result{failed, printed("b")}, []string{"b"}},
		"one that printed too much failed":     {1, []Result{long}, []string{"its output is larger than 1 MiB"}},
		"when all have ended without, none":    {2, []Result{printed(""), printed("")}, []string{"none"}},
		"one failure is no answer":             {2, []Result{failed, printed("")}, []string{"exit code 1"}},
		"while one runs nothing is said":       {2, []Result{failed}, nil},
		"without handlers there is none":       {0, nil, []string{"none"}},
		"other events are not its answer":      {1, []Result{user}, nil},
		"whoever ends after that says no more": {3, []Result{printed("a"), failed, failed}, []string{"a"}},
	} {
		var got []string
		q := newQueryRuns(Config{OnAnswer: func(a Answer) {
			if a.QueryID != "q" || a.Found != (a.Output != nil) || a.Found && a.Failure != "" {
				t.Errorf("%s: got the answer %+v", claim, a)
			}
			if a.HasJob != (test.handlers > 0) {
				t.Errorf("%s: got HasJob %t with %d handlers", claim, a.HasJob, test.handlers)
			}
			if !a.Found {
				a.Output = []byte(cmp.Or(a.Failure, "none"))
			}
			got = append(got, string(a.Output))
		}})
		q.registerQuery(query, test.handlers)
		for _, r := range test.results {
			q.noteResult(r)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", claim, got, test.want)
		}
	}
}

// The client must learn why there is no answer yet, before its deadline.
func TestAQueryWithoutAnAnswerAfterHalfOfItsTimeIsReported(t *testing.T) {
	for claim, test := range map[string]struct {
		play func(q *queryRuns, e Event)
		want string
	}{
		"no handler has begun":         {func(*queryRuns, Event) {}, "q busy"},
		"one runs":                     {func(q *queryRuns, e Event) { q.noteBegunRun(e) }, "q running"},
		"one has ended, none runs":     {func(q *queryRuns, e Event) { q.noteBegunRun(e); q.noteEndedRun(e, "") }, "q busy"},
		"one is dropped, another runs": {func(q *queryRuns, e Event) { q.noteDroppedRun(e, "full"); q.noteBegunRun(e) }, "q running"},
		"all have ended":               {func(q *queryRuns, e Event) { q.noteDroppedRun(e, ""); q.noteDroppedRun(e, "") }, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			reports := make(chan string, 10)
			q := newQueryRuns(Config{OnAnswer: func(Answer) {}, OnDelay: func(id string, busy bool) {
				state := "running"
				if busy {
					state = "busy"
				}
				reports <- id + " " + state
			}})
			e := Event{Kind: KindQuery, EventID: "q", Deadline: time.Now().Add(4 * time.Second)}
			q.registerQuery(e, 2)
			test.play(q, e)
			time.Sleep(2*time.Second - 1)
			if len(reports) > 0 {
				t.Errorf("%s: reported %q early", claim, <-reports)
			}
			synctest.Sleep(time.Minute)
			close(reports)
			if got := <-reports; got != test.want || len(reports) > 0 {
				t.Errorf("%s: got %q, want %q and no more", claim, got, test.want)
			}
		})
	}
}

// Threat C14: the number of pending queries is limited. A query over the limit gets an immediate empty
// answer.
func TestPendingQueriesAreLimited(t *testing.T) {
	none := 0
	q := newQueryRuns(Config{OnAnswer: func(Answer) { none++ }})
	for i := range maxQueryRuns + 10 {
		q.registerQuery(Event{Kind: KindQuery, EventID: fmt.Sprint(i), Deadline: time.Now().Add(time.Hour)}, 1)
	}
	if len(q.byID) != maxQueryRuns || none != 10 {
		t.Errorf("%d are remembered and %d were given up, want %d and 10", len(q.byID), none, maxQueryRuns)
	}
	for _, run := range q.byID {
		run.deadline = time.Now().Add(-time.Second)
	}
	q.registerQuery(Event{Kind: KindQuery, EventID: "next"}, 1)
	if len(q.byID) != 1 || none != 10 {
		t.Errorf("%d are remembered when all but one are over", len(q.byID))
	}
}
