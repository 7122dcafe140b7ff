package setupcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/shell"
)

// maxBackupNumber limits the search for an unused file name.
const maxBackupNumber = 100

// listRemainingCommands returns the command lines that finish the cluster, in their order.
func (s *listSetup) listRemainingCommands() []string {
	if !s.isFounded {
		return []string{s.formatCommand(s.addInitFlags(s.repeatInit()))}
	}
	var keepers, others, backup, apply []problem.Fix
	var nodes []string // without their files
	isBackupLast := false
	for _, h := range s.hosts {
		switch {
		case h.hasJoined:
		case h.isKeeper:
			invite := problem.Here("secgossip invite {1} --role keeper --via {2}", h.Node, h.Login)
			keepers = append(keepers, s.addPassphraseFlag(s.addLifeFlag(invite)))
			isBackupLast = isBackupLast || h.hasFailed()
		default:
			others = append(others, s.addLifeFlag(problem.Here("secgossip invite {1} --via {2}", h.Node, h.Login)))
		}
		if !h.hasFiles {
			nodes = append(nodes, string(h.Node))
		}
	}
	if len(keepers) > 0 || !s.hasBackup { // a backup must have the addresses of both keepers
		backup = append(backup, s.addPassphraseFlag(problem.Here("secgossip backup {1}", findUnusedName(s.backup))))
	}
	switch len(nodes) {
	case 0:
	case len(s.hosts):
		apply = append(apply, problem.Here("secgossip apply {1}", s.path))
	default:
		apply = append(apply, problem.Here("secgossip apply {1} --node {2}", s.path, strings.Join(nodes, ",")))
	}
	commands := slices.Concat(keepers, backup, others, apply)
	if isBackupLast {
		commands = slices.Concat(keepers, others, apply, backup)
	}
	return lists.Convert(commands, s.formatCommand)
}

// repeatInit returns the command of this run, without the flags of addInitFlags.
func (s *listSetup) repeatInit() problem.Fix {
	if s.packages == "" {
		return problem.Here("secgossip init --cluster {1} {2} --backup {3}", s.cluster, s.path, s.backup)
	}
	return problem.Here("secgossip init --cluster {1} {2} --install {3} --backup {4}",
		s.cluster, s.path, s.packages, s.backup)
}

// addInitFlags adds the flags of this run that `init --via` has too.
func (s *listSetup) addInitFlags(command problem.Fix) problem.Fix {
	command = s.addLifeFlag(command)
	if s.passphrase.FileToCreate != "" {
		return addFlag(command, "--create-passphrase-file", s.passphrase.FileToCreate)
	}
	return s.addPassphraseFlag(command)
}

func (s *listSetup) addLifeFlag(command problem.Fix) problem.Fix {
	if s.inviteLife() == 0 {
		return command
	}
	return addFlag(command, "--life", s.flags.Lookup("life").Value.String())
}

// addPassphraseFlag adds the passphrase file, unless that was a stream. The pasted command then prompts instead.
func (s *listSetup) addPassphraseFlag(command problem.Fix) problem.Fix {
	path := s.passphrase.Path()
	isStream := path == "-" || slices.Contains([]string{"/dev", "/dev/fd", "/proc/self/fd"}, filepath.Dir(path))
	if path == "" || isStream {
		return command
	}
	return addFlag(command, "--passphrase-file", path)
}

// addFlag appends a flag to a single command.
func addFlag(command problem.Fix, flag, value string) problem.Fix {
	return command.Map(func(line string) string { return line + " " + flag + " " + shell.Quote(value) })
}

// formatCommand returns a line to paste. It always has --home, because a variable may have selected the home.
func (s *listSetup) formatCommand(command problem.Fix) string {
	if s.flags.Changed("timeout") {
		command = addFlag(command, "--timeout", s.e.Timeout.String())
	}
	return strings.Trim(s.e.CopyWithHome(string(s.home)).LocalizeHint(command), "`")
}

// findUnusedName returns path if no file has that name, and otherwise a name such as prod-2.backup.
func findUnusedName(path string) string {
	extension, name := filepath.Ext(path), path
	for i := 2; i <= maxBackupNumber; i++ {
		if _, err := os.Lstat(name); err != nil {
			break
		}
		name = fmt.Sprintf("%s-%d%s", strings.TrimSuffix(path, extension), i, extension)
	}
	return name
}
