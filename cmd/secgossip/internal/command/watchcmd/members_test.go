package watchcmd

import "testing"

func TestMemberFiltersMatchTheWholeValue(t *testing.T) {
	for expression, want := range map[string]bool{
		"": true, "web-1": true, "web.*": true, "web": false, "eb-1": false, "web|x": false, "x|web-1": true, "(?i)WEB-1": true,
	} {
		re, err := wholeMatch("--name", expression)
		if err != nil || re.MatchString("web-1") != want {
			t.Errorf("%q matches web-1: %v, want %t", expression, err, want)
		}
	}
}
