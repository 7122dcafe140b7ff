//go:build unix

package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"text/template"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/trustlist"
)

// runAfterStep runs the shell command $RUN if an emergency has taken the step $AFTER_STEP.
func runAfterStep(step trustlist.Step) {
	if string(step) != os.Getenv("AFTER_STEP") {
		return
	}
	if output, err := exec.Command("sh", "-c", os.Getenv("RUN")).CombinedOutput(); err != nil {
		panic(fmt.Sprintf("after %s: %v: %s", step, err, output))
	}
}

// Threat K30: the first run is killed while the thief's root key works, and the second run may be killed after that.
func TestEmergencyCanStopAfterEachStep(t *testing.T) {
	script := template.Must(template.ParseFiles("testdata/evict_stolen_stopped.txtar"))
	folder := t.TempDir()
	for _, row := range []struct {
		First, Second trustlist.Step
		HasProgress   bool // the first run has stored the hosts that stay
		IsOlder       bool // the first run leaves the files of a release without the early record
	}{
		{First: trustlist.EmergencyStored, Second: trustlist.RootKeyReplaced},
		{First: trustlist.ListSent, Second: trustlist.LastListSent},
		{First: trustlist.ClientReplaced, Second: trustlist.ClientCertified},
		{First: trustlist.ProgressStored, HasProgress: true, IsOlder: true},
		{First: trustlist.RootKeyMade, HasProgress: true},
	} {
		var text bytes.Buffer
		check(t, script.Execute(&text, row))
		check(t, os.WriteFile(filepath.Join(folder, string(row.First)+".txtar"), text.Bytes(), 0o600))
	}
	runScripts(t, folder)
}
