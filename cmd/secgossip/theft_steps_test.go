package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/secgossip"
)

func TestValueOfAnEvictedClientIsShownOnlyAsAComment(t *testing.T) {
	plan, view := &homedir.Recovery{Recovery: new(secgossip.Recovery)}, &theftView{hasSince: true}
	plan.SafeValues = slices.Grow(plan.SafeValues, 2)[:2] // the type of an element is internal to package secgossip
	safe, doubtful := &plan.SafeValues[0], &plan.SafeValues[1]
	safe.Name, safe.Text, safe.Client = "proxy", []byte("on"), "alice"
	doubtful.Name, doubtful.Text, doubtful.Client, doubtful.EvictedBy = "deploy", []byte("evil\nreboot"), "ci", "web-1"
	view.addCancellations(plan, "")
	var out strings.Builder
	view.showValues(&out)
	got := out.String()
	if !strings.Contains(got, "secgossip set proxy on") || strings.Contains(got, "secgossip set deploy") ||
		!strings.Contains(got, "# deploy: ") || !strings.Contains(got, "evicted by web-1") ||
		strings.Contains(got, "\nreboot") {
		t.Errorf("got %q, want a command for proxy, and a comment of one line for deploy", got)
	}
}
