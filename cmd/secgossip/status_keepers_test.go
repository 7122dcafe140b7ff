package main

import (
	"strings"
	"testing"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/problem"
)

func TestStatusAdvisesASecondKeeperWithoutFailing(t *testing.T) {
	// Each word is the status of a member. A star marks a keeper.
	for members, want := range map[string]bool{
		"alive* alive alive":          true,
		"alive* alive failed":         true,
		"alive* evicted* alive alive": true,
		"alive* left* alive alive":    true,
		"alive* alive":                false,
		"alive* alive left evicted":   false,
		"alive* alive* alive":         false,
		"alive* failed* alive":        false,
		"alive alive alive":           false,
	} {
		answers := healthyAnswers(time.Now())
		answers.members.Members = nil
		for word := range strings.FieldsSeq(members) {
			status, isKeeper := strings.CutSuffix(word, "*")
			member := &secgossipv1.Member{Name: "host", Status: status, Keeper: isKeeper}
			answers.members.Members = append(answers.members.Members, member)
		}
		view := healthOf(answers, time.Now())
		got := len(view.Advice) == 1 && view.Advice[0].Code == problem.OneKeeper.Code
		if err := view.asError(); got != want || err != nil {
			t.Errorf("%s: got %v and the error %v, want no error and advice: %t", members, view.Advice, err, want)
		}
	}
}
