package problem

import (
	"errors"
	"fmt"
	"maps"
	"testing"
)

func TestStepsAreReadAndWrittenBack(t *testing.T) {
	const written = "on a keeper, run `keeper: secgossip invite a`; here, `ls` and `mv a b && secgossip enroll`"
	const text = "on a keeper, run `secgossip invite a`; here, `ls` and `mv a b && secgossip enroll`"
	commands := map[string]string{"invite": HostLabelKeeper, "enroll": ""}
	if got, found := ParseLabeledHint(written); got != text || !maps.Equal(found, commands) {
		t.Errorf("got %q, %v", got, found)
	}
	if got := AddHostLabels(text, commands); got != written {
		t.Errorf("got %q", got)
	}
	if got := AddHostLabels("`secgossip members`, `ls`", nil); got != "`other: secgossip members`, `ls`" {
		t.Errorf("a command of which nothing is known: got %q", got)
	}
}

func TestStepOfAnErrorIsTheOutermost(t *testing.T) {
	inner := &Problem{Err: errors.New("x"), Next: "inner"}
	for want, err := range map[string]error{"inner": fmt.Errorf("y: %w", inner), "outer": &Problem{Err: inner, Next: "outer"}, "": errors.New("z")} {
		if got := LabeledHintOf(err); got != want {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
}
