package via

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/site"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// checkAgentReadsSettings returns an error if an order has settings, and the agent's arguments omit config.d. Such an
// agent would run the order's programs without their entries, and so without their signers.
func checkAgentReadsSettings(ctx context.Context, home homedir.Home, order site.Order) error {
	if !order.HasSettings() {
		return nil
	}
	folder, err := filepath.Abs(home.ConfigDir())
	if err != nil {
		return err
	}
	arguments, workingDir := readAgentArguments(ctx, home)
	if isFolderRead(folder, arguments, workingDir) {
		return nil
	}
	return problem.New(fmt.Errorf("the agent does not read %s, because its arguments point to other settings", folder),
		"nothing was changed on that host; run {} there, add -config-dir {} to the agent's arguments, "+
			"restart the agent, then run the command again", problem.OnOther("mkdir -p {1}", folder), folder)
}

// readAgentArguments returns the command line of the running agent, or else of the stopped service. The result is empty
// if the host has neither.
func readAgentArguments(ctx context.Context, home homedir.Home) (arguments []string, workingDir string) {
	if pid := home.LockedBy(); pid != "" {
		line, _ := os.ReadFile(filepath.Join("/proc", pid, "cmdline")) // the agent may have just ended
		workingDir, _ = os.Readlink(filepath.Join("/proc", pid, "cwd"))
		return strings.Split(string(line), "\x00"), workingDir
	}
	if filepath.Clean(string(home)) != homedir.InstalledHome {
		return nil, ""
	}
	ctx, cancel := context.WithTimeout(ctx, handlersTimeout)
	defer cancel()
	// The output is "ExecStart={ path=PROGRAM ; argv[]=PROGRAM ARGUMENT... ; ... }", or empty without systemd.
	property, _ := exec.CommandContext(ctx, "systemctl", "show", "--property=ExecStart", "secgossip.service").Output()
	_, line, _ := strings.Cut(string(property), "argv[]=")
	return strings.Fields(line), "/"
}

// isFolderRead reports whether an agent with this command line reads folder, which is config.d of its home.
func isFolderRead(folder string, arguments []string, workingDir string) bool {
	if len(arguments) > 0 && filepath.Base(arguments[0]) == "serf" {
		return true // `serf agent` reads its files in addition to the home's files
	}
	hasOtherPaths := false
	for i, argument := range arguments {
		flag, value, hasValue := strings.Cut(argument, "=")
		if !slices.Contains([]string{"-config-file", "--config-file", "-config-dir", "--config-dir"}, flag) {
			continue
		}
		if !hasValue && i+1 < len(arguments) {
			value = arguments[i+1]
		}
		if !filepath.IsAbs(value) {
			value = filepath.Join(workingDir, value)
		}
		if resolveLinks(value) == resolveLinks(folder) {
			return true
		}
		hasOtherPaths = true
	}
	return !hasOtherPaths
}

// resolveLinks returns the physical path of a file, or the cleaned path if the file is missing.
func resolveLinks(name string) string {
	if physical, err := filepath.EvalSymlinks(name); err == nil {
		return physical
	}
	return filepath.Clean(name)
}
