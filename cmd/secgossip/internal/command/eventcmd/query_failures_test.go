package eventcmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
)

func TestQueryErrorNamesAtMostFiftyHosts(t *testing.T) {
	var missing []string
	var unanswered []unansweredView
	for i := range 500 {
		missing = append(missing, fmt.Sprint("web-", i))
		unanswered = append(unanswered, unansweredView{Node: fmt.Sprint("web-", 500+i), Reason: "silent"})
	}
	for _, test := range []struct {
		err, wantCause error
		wantText       string
	}{
		{queryError(missing, nil, false), session.ErrNotReached, "and 450 more"},
		{queryError(nil, unanswered, false), session.ErrUnanswered, "and 450 more"},
		{queryError(missing, unanswered, false), session.ErrNotReached, "and 475 more"},
	} {
		text := test.err.Error()
		if strings.Count(text, "web-") != 50 || !strings.Contains(text, test.wantText) {
			t.Errorf("got %q, want 50 names and %q", text, test.wantText)
		}
		if !errors.Is(test.err, test.wantCause) {
			t.Errorf("got %q, want the cause %q", text, test.wantCause)
		}
	}
}

func TestQueryWarnsOfLostAnswersOnlyIfTheirSizeCanBeTheCause(t *testing.T) {
	hostsThatAre := func(reason string, count int) queryView {
		return queryView{UnansweredNodes: slices.Repeat([]unansweredView{{Reason: reason}}, count)}
	}
	unreached := queryView{MissingNodes: make([]string, 17)}
	for _, test := range []struct {
		name          string
		view          queryView
		largestAnswer int
		noAck, want   bool
	}{
		{"all hosts answered", queryView{}, 1 << 20, false, false},
		{"a silent host among small answers", hostsThatAre("silent", 1), 16 << 10, false, false},
		{"a silent host among large answers", hostsThatAre("silent", 1), 16<<10 + 1, false, true},
		{"many silent hosts and no answer", hostsThatAre("silent", 17), 0, false, true},
		{"many failed handlers", hostsThatAre("failed", 17), 1 << 20, false, false},
		{"many hosts without an ack", unreached, 1 << 20, false, false},
		{"many hosts without a reply, with --no-ack", unreached, 0, true, true},
	} {
		if got := test.view.mayHaveLostAnswers(test.largestAnswer, test.noAck); got != test.want {
			t.Errorf("%s: got a warning: %t, want %t", test.name, got, test.want)
		}
	}
}
