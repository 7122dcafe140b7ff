package metrics

import (
	"strings"
	"testing"
)

func TestEachLabelGetsItsValue(t *testing.T) {
	got := string(Append(nil, []Metric{
		{Name: "two", Label: "code,kind", Values: map[string]float64{"no-answer,members": 1}},
		{Name: "one", Label: "version", Values: map[string]float64{"a,b": 1}},
	}))
	for _, want := range []string{`two{code="no-answer",kind="members"} 1`, `one{version="a,b"} 1`} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want the line %q", got, want)
		}
	}
}
