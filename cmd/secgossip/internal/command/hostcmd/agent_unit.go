package hostcmd

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/startup"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/shell"
)

// protectedFolders maps the values of systemd's ProtectSystem= to the folders that become read-only.
var protectedFolders = map[string][]string{
	"yes":    {"/usr", "/boot", "/efi"},
	"full":   {"/usr", "/boot", "/efi", "/etc"},
	"strict": {"/"},
}

// warnOfReadOnlyPaths warns of writable paths that the systemd unit makes read-only. The sandbox test of
// `agent --check` cannot find these paths, because the command runs outside the unit.
func warnOfReadOnlyPaths(ctx context.Context, e *cli.Env, home homedir.Home, all settings.Settings) {
	if filepath.Clean(string(home)) != homedir.InstalledHome {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	// Without systemd or the unit, the output has no protected folders.
	unit, _ := exec.CommandContext(ctx, "systemctl", "show",
		"--property=ProtectSystem,ReadWritePaths", startup.Service).Output()
	paths := slices.Clone(all.HandlerDefaults.Writable)
	for _, spec := range all.Handlers {
		paths = append(paths, spec.Settings.Writable...)
	}
	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		if physical, err := filepath.EvalSymlinks(path); err == nil && isReadOnlyInUnit(string(unit), physical) {
			e.Warn("{} makes the writable path {} read-only; run {}, add {} under [Service], and restart the agent",
				startup.Service, fmt.Sprintf("%q", path), problem.Here("systemctl edit secgossip"),
				shell.Quote("ReadWritePaths="+path))
		}
	}
}

// isReadOnlyInUnit reports whether a unit makes a path read-only. unit is the output of `systemctl show`.
func isReadOnlyInUnit(unit, path string) bool {
	contains := func(folder string) bool {
		folder = strings.TrimLeft(folder, "-+") // prefixes of systemd.exec(5)
		if physical, err := filepath.EvalSymlinks(folder); err == nil {
			folder = physical
		}
		return strings.HasPrefix(path+"/", strings.TrimSuffix(folder, "/")+"/")
	}
	isProtected, isExempt := false, false
	for line := range strings.Lines(unit) {
		switch name, value, _ := strings.Cut(strings.TrimSpace(line), "="); name {
		case "ProtectSystem":
			isProtected = slices.ContainsFunc(protectedFolders[value], contains)
		case "ReadWritePaths":
			isExempt = slices.ContainsFunc(strings.Fields(value), contains)
		}
	}
	return isProtected && !isExempt
}
