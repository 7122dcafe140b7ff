package startup

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

func TestHintsNameTheServiceIfItIsInstalled(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs a shell script as systemctl")
	}
	programs := t.TempDir()
	t.Setenv("PATH", programs)
	if got := StartCommand(homedir.InstalledHome); !strings.HasSuffix(got, " agent") {
		t.Errorf("without the service: got %q, want the command agent", got)
	}
	if err := os.WriteFile(filepath.Join(programs, "systemctl"), []byte("#!/bin/sh\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	if got, want := StartCommand(homedir.InstalledHome), "systemctl enable --now secgossip"; got != want {
		t.Errorf("with the service: got %q, want %q", got, want)
	}
	if got := startHint(isServiceInstalled(), false).String(); !strings.Contains(got, "`sudo`") || strings.Contains(got, "omit --start") {
		t.Errorf("for a user other than root: got %q, want sudo", got)
	}
}
