package question

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

const targetsVector = `{"Nodes":["db-1","web-1"],"Tags":[{"Tag":"role","Expr":"web|db"}]}`

func TestTargetsFollowTheSpecification(t *testing.T) {
	want := outcome.Targets{Nodes: []string{"db-1", "web-1"}, Tags: []outcome.TagFilter{{Tag: "role", Expr: "web|db"}}}
	for payload, want := range map[string]outcome.Targets{targetsVector: want, "{}": {}} {
		if got, err := (Targets{}).ParseAnswer([]byte(payload)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v (%v), want %+v", payload, got, err, want)
		}
		if got, _ := json.Marshal(want); string(got) != payload {
			t.Errorf("a host answers %s, want %s", got, payload)
		}
	}
}

func TestInvalidTargetsAreRefused(t *testing.T) {
	for payload, want := range map[string]string{
		`{"Nodes":["a\u001b[2J"]}`: "name",
		`{"Nodes":[""]}`:           "name",
		`{"Nodes":"a"}`:            "cannot unmarshal",
		``:                         "unexpected end",
		`{"Nodes":[` + strings.Repeat(`"a",`, rpcauth.MaxEventNodes) + `"a"]}`: "more filters",
		`{"Tags":[` + strings.Repeat(`{},`, rpcauth.MaxTagFilters) + `{}]}`:    "more filters",
	} {
		if _, err := (Targets{}).ParseAnswer([]byte(payload)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want an error with %q", payload, err, want)
		}
	}
}

func TestFiltersOfAnyEventSurviveTheAnswer(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var want outcome.Targets
		for i := range random.IntN(rpcauth.MaxEventNodes + 1) {
			want.Nodes = append(want.Nodes, fmt.Sprint("web-", i))
		}
		for range random.IntN(rpcauth.MaxTagFilters + 1) {
			text := string(rune(' ' + random.IntN(0x3000)))
			want.Tags = append(want.Tags, outcome.TagFilter{Tag: text, Expr: strings.Repeat(text, random.IntN(3))})
		}
		payload, _ := json.Marshal(want)
		if got, err := (Targets{}).ParseAnswer(payload); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v (%v), want %+v", got, err, want)
		}
	}
}

func FuzzTargetsHaveOnlyValidNames(f *testing.F) {
	f.Add([]byte(targetsVector))
	f.Add([]byte(`{"Nodes":["a\n"]}`))
	f.Fuzz(func(t *testing.T, payload []byte) {
		targets, _ := Targets{}.ParseAnswer(payload)
		for _, node := range targets.Nodes {
			if _, err := pki.ParseName(node); err != nil {
				t.Errorf("got the name %q, want only valid names: %v", node, err)
			}
		}
	})
}
