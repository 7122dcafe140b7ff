package systemd

import (
	"strings"
	"testing"
)

// The machine has no logind, so the action writes the file in which logind stores a reboot in ten hours.
func TestRebootForTheNightLeavesARunDoneWithANote(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	m := newUnitTest(t)
	m.write("etc/secgossip/config.yaml", settings+`
actions:
  backup:
    on: user:backup
    user: root
    run: |
      mkdir -p /run/systemd/shutdown
      date --date '10 hours' +USEC=%s000000 >/run/systemd/shutdown/scheduled
`)
	m.Boot()
	m.wantStatus("member of 'demo', 3 alive, 1 handler, 1 action")
	for _, choice := range []string{"--node=web-2", "--rolling=1"} {
		got := m.MustRun("secgossip", "--home", "/var/lib/web-1", "event", choice, "backup")
		if !strings.Contains(got, "a rollout does not wait for it") {
			t.Errorf("%s: got %q, expected the note about the shutdown", choice, got)
		}
	}
	if got, _ := m.Run("secgossip", "status"); strings.Contains(got, "user:backup") {
		t.Errorf("got the status %q, expected no warning about the job", got)
	}
}
