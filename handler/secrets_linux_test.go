package handler

import (
	"path/filepath"
	"strings"
	"testing"
)

// Other hosts and clients with few grants receive these errors.
func TestErrorsOmitTheCommandLine(t *testing.T) {
	needConfinement(t)
	unsafe := write(t, filepath.Join(folder(t), "unsafe"), "#!/bin/sh\n", 0o777)
	missing := filepath.Join(folder(t), "missing")
	for name, spec := range map[string]Spec{
		"unsafe program":  everyEvent("TOKEN=hunter2 " + unsafe),
		"no blank":        everyEvent("TOKEN=hunter2;" + unsafe),
		"missing program": everyEvent(missing + " --token hunter2"),
		"syntax":          everyEvent("true --token 'hunter2"),
		"filter":          {Filters: []Filter{{Kind: KindUser, Name: "-"}}, Program: "true hunter2"},
		"client":          {Filters: []Filter{{Kind: kindAny}}, Program: "true hunter2", Settings: Settings{Client: missing}},
	} {
		err := checkConfig(Config{Specs: []Spec{spec}, ScratchRoot: folder(t)})
		if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), `=..."`) {
			t.Errorf("%s: got %v, want an error with ... in place of the command line", name, err)
		}
	}
}
