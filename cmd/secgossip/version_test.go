package main

import "testing"

func TestModuleVersionBecomesTheRelease(t *testing.T) {
	for module, want := range map[string]string{
		"v0.1.0":                               "0.1.0",
		"v0.1.1-0.20261221120000-8f1602a00000": "0.1.1-0.20261221120000-8f1602a00000",
		"(devel)":                              "dev",
		"":                                     "dev",
	} {
		if got := versionOf(module); got != want {
			t.Errorf("%q: got %q, want %q", module, got, want)
		}
	}
}
