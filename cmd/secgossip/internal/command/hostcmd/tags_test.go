package hostcmd

import (
	"strings"
	"testing"
)

func TestTagFlagsAreParsedAndAllMistakesReported(t *testing.T) {
	tags, err := parseTags("--tag", []string{"role=web", "empty=", "eq=a=b"})
	if err != nil || len(tags) != 3 || tags["eq"] != "a=b" {
		t.Errorf("got %v, %v, want three tags", tags, err)
	}
	_, err = parseTags("--tag", []string{"a=1", "=x", "a=2", "none", ""})
	if err == nil || strings.Count(err.Error(), "\n") != 3 {
		t.Errorf("got %v, want four mistakes at once", err)
	}
}
