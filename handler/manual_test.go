package handler

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/pages"
)

const manualPage = "../docs/reference/jobs.md"

func TestManualListsTheVariables(t *testing.T) {
	names := []string{clientVariable, agentVariable, membersVariable}
	for _, kind := range []Kind{KindUser, KindQuery, KindValue, KindEpoch, KindMemberJoin} {
		variables, err := environment(Event{
			Kind: kind, Deadline: time.Now(), SelfTags: map[string]string{"name": ""},
		}, "")
		if err != nil {
			t.Fatal(err)
		}
		for _, variable := range variables {
			name, _, _ := strings.Cut(variable, "=")
			names = append(names, name)
		}
	}
	// If a variable has two names, the page lists only the name that Serf uses.
	listed := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		suffix, isOwn := strings.CutPrefix(name, "SECGOSSIP_")
		return isOwn && slices.Contains(names, "SERF_"+suffix)
	})
	pages.Compare(t, "variables", pages.FirstColumn(t, manualPage, "### What a handler is given"), listed)
}

func TestManualListsTheKeysOfTheDocument(t *testing.T) {
	var keys []string
	for _, field := range reflect.VisibleFields(reflect.TypeFor[jsonEvent]()) {
		key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		keys = append(keys, key)
	}
	pages.Compare(t, "keys of the JSON document", pages.FirstColumn(t, manualPage, "### JSON"), keys)
}
