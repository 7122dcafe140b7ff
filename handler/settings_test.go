package handler

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
)

func TestHandlerSettingsOverrideCommonSettings(t *testing.T) {
	got, err := Config{
		Settings: Settings{User: "all", Writable: []string{"/a"}, Timeout: time.Minute, Sandbox: Reduced},
		Specs: []Spec{
			{Program: "/x"},
			{Program: "/y", Name: "y", Settings: Settings{
				User: "own", Writable: []string{"/b"}, Readable: []string{"/c"}, Network: true, Client: "/d",
				Timeout: time.Second, Concurrency: 2,
				Queue: 3, Memory: 64 << 20, Processes: 5, OpenFiles: 100, FileSize: 1 << 20, ScratchSize: 2 << 20,
				Input: InputJSON, Idempotent: true, Sandbox: Strict,
			}},
		},
	}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	want := []Settings{
		{
			User: "all", Writable: []string{"/a"}, Readable: []string{}, Timeout: time.Minute, Concurrency: 1,
			Queue:  DefaultQueue,
			Memory: quarterOfHostMemory(DefaultMemory), Processes: DefaultProcesses, FileSize: DefaultFileSize,
			OpenFiles:   int(min(DefaultOpenFiles, sandbox.OpenFilesAllowed())),
			ScratchSize: quarterOfHostMemory(DefaultScratchSize), Input: InputSerf, Sandbox: Reduced,
		},
		{
			User: "own", Writable: []string{"/a", "/b"}, Readable: []string{"/c"}, Network: true, Client: "/d",
			Timeout: time.Second, Concurrency: 2,
			Queue: 3, Memory: 64 << 20, Processes: 5, OpenFiles: 100, FileSize: 1 << 20, ScratchSize: 2 << 20,
			Input: InputJSON, Idempotent: true, Sandbox: Strict,
		},
	}
	for i, spec := range got.Specs {
		if diff := cmp.Diff(want[i], spec.Settings); diff != "" {
			t.Errorf("handler %d (-want +got):\n%s", i, diff)
		}
	}
}

func TestEmptySettingsGrantNothing(t *testing.T) {
	s := Settings{}.withDefaults()
	if s.Network || s.Idempotent || s.Sandbox != Strict || len(s.Writable) > 0 || s.Client != "" || s.User != "" {
		t.Errorf("got %+v", s)
	}
}

func TestOnlyAnActionMayRunFor48Hours(t *testing.T) {
	for _, test := range []struct {
		action  string
		timeout time.Duration
		want    string
	}{
		{"dump", 48 * time.Hour, "<nil>"},
		{"dump", 49 * time.Hour, "must be between 1s and 2 days"},
		{"", 2 * time.Hour, "must be between 1s and 1h"},
	} {
		spec := Spec{Program: "/x", Settings: Settings{Timeout: test.timeout}}
		spec.AgentActions.Direct = test.action
		if _, err := (Config{Specs: []Spec{spec}}).withDefaults(); !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("action %q for %v: got %v, want %q", test.action, test.timeout, err, test.want)
		}
	}
}

func TestAllInvalidSettingsAreReported(t *testing.T) {
	err := Settings{
		Timeout: 2 * time.Hour, Concurrency: 33, Queue: 1000001, Memory: 1, Processes: -1, OpenFiles: 1, FileSize: 1,
		ScratchSize: 1, Input: "xml", Sandbox: "off",
	}.Check()
	if err == nil {
		t.Fatal("got no error")
	}
	for _, want := range []string{
		"timeout 2h0m0s", "concurrency 33", "queue 1000001", "memory 1", "processes -1", "open-files 1", "file-size 1", "scratch-size 1", `input "xml"`, `sandbox "off"`,
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is missing in:\n%v", want, err)
		}
	}
	if _, err := (Config{Specs: []Spec{{Program: "/x", Name: "a"},
		{Program: "/y", Name: "a"}}}).withDefaults(); err == nil {
		t.Error("two handlers of one name were accepted")
	}
}

// An image made FROM scratch has no shell.
func TestCommandLineWithoutAShellNamesTheFix(t *testing.T) {
	missing := fmt.Errorf("open /bin: %w", fs.ErrNotExist)
	if err := explainMissingShell("backup", missing); !errors.Is(err, missing) ||
		!strings.Contains(err.Error(), "; fix: specify only the program's path") {
		t.Errorf("got %v", err)
	}
	if other := errors.New("another"); explainMissingShell("backup", other) != other {
		t.Error("another error is changed")
	}
}
