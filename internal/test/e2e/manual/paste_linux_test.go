package manual

import (
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/machine"
)

// listPossessions prints one line for each thing that a mistaken paste must leave intact. Passphrases and settings must
// keep their content. Other files must only stay, because a repeated block may issue a new identity or backup.
const listPossessions = `cd /
folders='root etc/secgossip etc/serf etc/systemd/system'
find $folders -type f ! -name '*.tmp-*' ! -name '*.new' 2>/dev/null
find $folders -type f \( -name '*.pass' -o -name '*.yaml' -o -name '*.json' -o -name '*.service' \) \
	-exec sha256sum {} + 2>/dev/null
systemctl is-active --quiet secgossip && echo 'a running agent'
secgossip agent --check >/dev/null 2>&1 && echo 'an agent that can start'
true`

// failOnce makes the next call of the program in a shell fail.
const failOnce = "secgossip() { unset -f secgossip; return 1; }\n"

// pasteByMistake runs a script as a terminal does, which continues after an error. The script may fail, but it must not
// lose a file, stop an agent or change the working directory.
func pasteByMistake(t *testing.T, m *machine.Machine, mistake, script string) {
	t.Helper()
	const moved = "the shell has left its folder"
	before := strings.Split(m.MustRun("sh", "-c", listPossessions), "\n")
	out, _ := m.Run("sh", "-c", "cd\n"+script+`[ "$PWD" = "$HOME" ] || echo `+moved)
	after := strings.Split(m.MustRun("sh", "-c", listPossessions), "\n")
	lost := slices.DeleteFunc(before, func(line string) bool { return line == "" || slices.Contains(after, line) })
	if len(lost) > 0 || strings.Contains(out, moved) {
		t.Fatalf("%s\n%s\nlost %q, want no loss and the same working directory", mistake, out, lost)
	}
	t.Log(mistake + out)
}

func TestNagiosCheckUsesTheExitCodesOfNagios(t *testing.T) {
	h := newHosts(t, "web-1", "web-2")
	m := h["web-1"]
	h.runSections(t, "docs/guides/monitoring.md", nil, "Nagios and Icinga")
	expect := func(code, firstWords string) {
		m.Await("the exit code "+code+" and "+firstWords, func() (string, bool) {
			out := m.MustRun("sh", "-c", `out=$(check_secgossip); echo "$? $out"`)
			first, _, _ := strings.Cut(out, "\n")
			return out, strings.HasPrefix(first, code+" ") && strings.Contains(first, firstWords)
		})
	}
	expect("3", "UNKNOWN")
	m.MustRun("sh", "-c", "cd; secgossip init --start --cluster demo --node web-1 --create-passphrase-file root.pass "+
		"--advertise "+addresses["web-1"])
	m.MustRun("sh", "-c", "secgossip invite web-2 | ssh root@"+addresses["web-2"]+" secgossip enroll --start")
	h.awaitMembers("web-1", "web-1", "web-2")
	expect("0", "OK")
	h["web-2"].CutPower()
	expect("2", "web-2")
	m.MustRun("systemctl", "stop", "secgossip")
	expect("2", "CRITICAL")
}
