package shell

import (
	"errors"
	"fmt"
	"maps"
	"testing"
)

func TestStepsAreReadAndWrittenBack(t *testing.T) {
	const written = "on a keeper, run `keeper: secgossip invite a`; here, `ls` and `mv a b && secgossip enroll`"
	const text = "on a keeper, run `secgossip invite a`; here, `ls` and `mv a b && secgossip enroll`"
	commands := map[string]string{"invite": Keeper, "enroll": ""}
	if got, found := ReadStep(written); got != text || !maps.Equal(found, commands) {
		t.Errorf("got %q, %v", got, found)
	}
	if got := WriteStep(text, commands); got != written {
		t.Errorf("got %q", got)
	}
	if got := WriteStep("`secgossip members`, `ls`", nil); got != "`other: secgossip members`, `ls`" {
		t.Errorf("a command of which nothing is known: got %q", got)
	}
}

func TestStepOfAnErrorIsTheOutermost(t *testing.T) {
	inner := &Problem{Err: errors.New("x"), Next: "inner"}
	for want, err := range map[string]error{"inner": fmt.Errorf("y: %w", inner), "outer": &Problem{Err: inner, Next: "outer"}, "": errors.New("z")} {
		if got := StepOf(err); got != want {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
}
