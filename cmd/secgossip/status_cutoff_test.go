package main

import "testing"

func TestWaitDoesNotSucceedOnAHostThatMayBeCutOff(t *testing.T) {
	for name, test := range map[string]struct {
		alive, failed, crashed int
		keeper                 string
		isMet                  bool
	}{
		"the only host":               {1, 0, 0, "web-1", true},
		"alone":                       {1, 2, 0, "", false},
		"a keeper that is alone":      {1, 2, 0, "web-1", false},
		"the other host is silent":    {1, 1, 0, "", false},
		"the other host has crashed":  {1, 1, 1, "", true},
		"a minority without a keeper": {2, 3, 0, "", false},
		"a minority with a keeper":    {2, 3, 0, "web-1", true},
		"a majority without a keeper": {2, 1, 0, "", true},
	} {
		v := healthView{
			Epoch: 1, Keeper: test.keeper, Members: map[string]int{"alive": test.alive, "failed": test.failed},
			SilentNodes: make([]string, test.failed), crashedCount: test.crashed, evictedNames: []string{"old"},
		}
		for _, word := range []string{"converged", "evicted=old"} {
			if got := condition(t, word)(v); got != test.isMet {
				t.Errorf("%s: %s is %t, want %t", name, word, got, test.isMet)
			}
		}
	}
}
