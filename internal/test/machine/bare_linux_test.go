package machine

import (
	"slices"
	"testing"
)

func TestDpkgStatusIsParsed(t *testing.T) {
	got := parsePackages(`Package: base-files
Essential: yes
Status: install ok installed
Priority: required
Pre-Depends: awk
Description: base system
 Depends: nothing, this is text

Package: tool
Status: install ok installed
Priority: optional
Depends: libc6 (>= 2.36), default-mta | mail-transport-agent, python3:any

Package: gone
Status: deinstall ok config-files
Priority: required
`)
	if len(got) != 2 || got["base-files"] == nil || got["tool"] == nil {
		t.Fatalf("got %v, want the two that are installed", got)
	}
	if !got["base-files"].isEssential || got["tool"].isEssential {
		t.Error("every installation has base-files, and not tool")
	}
	for name, want := range map[string][]string{
		"base-files": {"awk"},
		"tool":       {"libc6", "default-mta", "mail-transport-agent", "python3"},
	} {
		if needs := got[name].dependencies; !slices.Equal(needs, want) {
			t.Errorf("%s needs %q, want %q", name, needs, want)
		}
	}
}
