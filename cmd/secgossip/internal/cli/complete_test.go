package cli

import (
	"slices"
	"testing"
)

func TestCompletionOffersOnlyPlainNames(t *testing.T) {
	honest := []string{"web-1.eu\tnode, alive", "ci", "node\tonly the host with the given name"}
	hostile := []string{
		"web-$(id)1\tnode, alive", "web;id", "web`id`", "web 1", "--yes", "_activeHelp_ run this", "web\n",
		"web\tnode, $(id)", "web\tnode, \x1b[2J",
	}
	got, _ := CompleteFrom(func([]string) []string { return slices.Concat(hostile, honest) })(nil, nil, "")
	if !slices.Equal(got, honest) {
		t.Errorf("got %q, want %q", got, honest)
	}
}
