package link

import (
	"errors"
	"reflect"
	"testing"
	"unicode/utf8"

	"github.com/secgossip/secgossip/internal/problem"
)

func TestProblemSurvivesTheLink(t *testing.T) {
	for _, sent := range []problem.Problem{
		problem.ValueFailed.New("deploy", "exit code 3"),
		problem.ValueRunning.New("deploy"),
		problem.HandlerFailed.New("handler app", "user:deploy", "app"),
		problem.HandlerCannotRun.New("handler app", errors.New("no such file"), "app"),
	} {
		sent.Err = nil // stays in the runner
		problem.SetKey(&sent, problem.KeyOf(sent))
		if got := NewProblem(sent).Restore(); !reflect.DeepEqual(got, sent) {
			t.Errorf("got %#v, expected %#v", got, sent)
		}
	}
}

func TestProblemWithAnInvalidPathFitsTheLink(t *testing.T) {
	got := NewProblem(problem.HandlerFailed.New("handler /srv/\xff", "user:deploy", "/srv/\xff"))
	if text := got.Key + got.What + got.Cause + got.Fix.Labeled(); !utf8.ValidString(text) {
		t.Errorf("got %q, expected valid UTF-8", text)
	}
}
