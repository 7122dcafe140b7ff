package systemd

import (
	"encoding/json"
	"strings"
	"testing"
)

// The services run in the first boot. After a reboot, /run/first-boot is missing, and each takes its own way.
var rebootServices = map[string]string{
	"app":       "[Service]\nExecStart=sh -c 'test ! -e /srv/broken && exec sleep infinity'",
	"idle":      "[Service]\nExecStart=sh -c 'test ! -e /run/first-boot || exec sleep infinity'",
	"condition": "[Unit]\nConditionPathExists=/run/first-boot\n[Service]\nExecStart=sleep infinity",
	"command":   "[Service]\nExecCondition=test -e /run/first-boot\nExecStart=sleep infinity",
}

func TestRebootIsDoneOnlyIfTheServicesAreBack(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	m := newUnitTest(t)
	m.write("etc/secgossip/config.yaml", settings+`
actions:
  patch: {on: 'user:patch', user: root, run: 'if rm /srv/reboot-required; then systemctl reboot; fi'}
`)
	m.Boot()
	m.MustRun("touch", "/run/first-boot")
	writeService := func(name, text string) {
		m.write("etc/systemd/system/"+name+".service", text+"\n[Install]\nWantedBy=multi-user.target\n")
	}
	for name, text := range rebootServices {
		writeService(name, text)
		m.MustRun("systemctl", "enable", "--now", name)
	}
	writeService("manual", "[Service]\nExecStart=sleep infinity")
	m.MustRun("systemctl", "start", "manual")

	const healthy = "member of 'demo', 3 alive, 1 handler, 1 action"
	m.wantStatus(healthy)

	// expectResult runs the action, and checks that its result has the expected text.
	expectResult := func(step string, needsReboot bool, expected string) {
		t.Helper()
		m.Await("status before "+step, func() (string, bool) {
			got, _ := m.Run("systemctl", "show", "--value", "--property=StatusText", "secgossip")
			return got, strings.HasPrefix(got, healthy) // A failed run adds its warning.
		})
		if needsReboot {
			m.write("srv/reboot-required", "")
		}
		var fired struct {
			ID string `json:"event_id"`
		}
		text := m.MustRun("secgossip", "--home", "/var/lib/web-1", "--json",
			"event", "--node", "web-2", "--no-wait", "patch")
		if err := json.Unmarshal([]byte(text), &fired); err != nil {
			t.Fatalf("%v: %s", err, text)
		}
		if needsReboot {
			m.AwaitShutdown()
			m.Boot()
		}
		m.Await(step, func() (string, bool) {
			runs, _ := m.Run("secgossip", "--home", "/var/lib/web-1", "handlers", "runs", "patch")
			for line := range strings.Lines(runs) {
				if strings.Contains(line, fired.ID[:8]) && strings.Contains(line, expected) {
					return runs, true
				}
			}
			return runs, false
		})
	}
	expectResult("a good reboot", true, " done ")
	m.write("srv/broken", "")
	expectResult("a bad reboot", true, "these services have not come back: app.service;")

	const isStillDown = "these services have not come back since the last reboot: app.service;"
	m.MustRun("systemctl", "reset-failed")
	expectResult("a run after reset-failed", false, isStillDown)
	writeService("app", "[Service]\nExecStart=timeout 2 sleep infinity\nRestart=always\nRestartSec=1")
	m.MustRun("sh", "-ec", "systemctl daemon-reload; systemctl start app")
	expectResult("a run while the service keeps crashing", false, isStillDown)
	m.MustRun("systemctl", "disable", "app")
	expectResult("a run after the service was disabled", false, " done ")
	m.wantStatus(healthy)
}
