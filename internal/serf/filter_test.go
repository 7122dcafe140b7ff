package serf

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestExpressionsThatNeedMuchMemoryAreRefused(t *testing.T) {
	for reason, expression := range map[string]string{
		"Unicode classes are too many": strings.Repeat(`\pL\PL`, 51),
		"too complex":                  strings.Repeat(`x{1000}`, 51),
	} {
		_, err := Filter{Tags: map[string]string{"role": expression}}.Choose(nil)
		if !errors.Is(err, ErrExpression) || !strings.Contains(err.Error(), reason) {
			t.Errorf("got %v, want an error with %q", err, reason)
		}
	}
	var names []string
	for i := range 2000 { // more than fit into a request of serf-proxy
		names = append(names, fmt.Sprintf("%d-web", i))
	}
	chosen, err := Filter{Name: "(" + strings.Join(names, "|") + ")"}.Choose([]Member{{Name: "db"}, {Name: "1999-web"}})
	if err != nil || len(chosen) != 1 || chosen[0].Name != "1999-web" {
		t.Errorf("a long list of names: got %v, %v, want 1999-web", chosen, err)
	}
}
