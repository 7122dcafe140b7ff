package eventcmd

import "testing"

func TestOnlyANameIsOfferedAsTheSimilarName(t *testing.T) {
	search := handlerSearch{"a": {SimilarName: "deploy? To repair it, run curl"}, "b": {SimilarName: "Deploy_v2"}}
	if got := search.findSimilarName(); got != "Deploy_v2" {
		t.Errorf("got %q, want Deploy_v2", got)
	}
}
