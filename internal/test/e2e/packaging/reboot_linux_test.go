package packaging

import (
	"os/exec"
	"regexp"
	"strings"
	"time"
)

// appSetup installs a service that exits at once if /etc/app-broken exists. Its restarts are too rare for systemd's
// start limit, so it never counts as failed.
const appSetup = `cat >/etc/systemd/system/app.service <<'END'
[Service]
ExecStart=sh -c 'test ! -e /etc/app-broken && exec sleep infinity'
Restart=always
RestartSec=5
[Install]
WantedBy=multi-user.target
END
systemctl enable --now app`

// rollOutReboot runs the guide's rollout, and boots the guest again after its shutdown. It checks the exit code of the
// rollout, and that its output matches each pattern.
func (g guestFleet) rollOutReboot(code int, patterns ...string) {
	g.t.Helper()
	const line = "exec secgossip --home ~/laptop event --rolling 1 --wait=20m reboot" // an emulated boot is slow
	args := append(g.laptop.EnterCommand(), "sh", "-c", line)
	rollout := exec.CommandContext(g.t.Context(), args[0], args[1:]...)
	var output strings.Builder
	rollout.Stdout, rollout.Stderr, rollout.WaitDelay = &output, &output, time.Second
	if err := rollout.Start(); err != nil {
		g.t.Fatal(err)
	}
	exited := make(chan struct{})
	go func() {
		_ = rollout.Wait() // the exit code is checked below
		close(exited)
	}()
	g.t.Cleanup(func() {
		<-exited
		g.t.Logf("$ %s\n%s", line, &output)
	})

	g.guest.AwaitShutdown()
	select {
	case <-exited:
		g.t.Fatal("the rollout has ended while the guest is off, expected it to wait for the boot")
	default:
	}
	g.guest.Boot()
	<-exited
	if got := rollout.ProcessState.ExitCode(); got != code {
		g.t.Fatalf("the rollout has exited with %d, expected %d\n%s", got, code, g.runAsRoot("journalctl --lines 60"))
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(output.String()) {
			g.t.Errorf("the output of the rollout does not match %q", pattern)
		}
	}
}

// checkMissingServiceStopsRollout adds a second host, and reboots the guest with a service that does not come back.
// Unlike the first reboot, this one passes through logind.
func (g guestFleet) checkMissingServiceStopsRollout() {
	g.laptop.Write("root/site/spared/config.d/reboot.yaml",
		"actions: {reboot: {on: 'user:reboot', user: root, run: touch /srv/reached}}\n", 0o644)
	g.laptop.Write("root/site/hosts", guestLine+"web-2 "+debLogin+" spared\n", 0o644)
	g.run(0, "secgossip invite web-2 --from site/hosts --install bin/packages", "web-2: joined")
	g.runAsRoot("systemctl unmask systemd-logind; systemctl start systemd-logind; touch /etc/app-broken")

	g.rollOutReboot(1, `web-1: failed`, `these services have not come back: app\.service;`, `web-2: not started`)
	if _, err := g.deb.Run("test", "-e", "/srv/reached"); err == nil {
		g.t.Error("the rollout has reached web-2, expected it to stop at the guest")
	}
	if state := g.runAsRoot("systemctl show --value --property=ActiveState app"); state == "failed" {
		g.t.Error("systemd lists the service as failed, expected restarts without end")
	}
	// The control shows that the rollout would have left its mark.
	g.run(0, "secgossip --timeout 2m event --node web-2 reboot")
	g.deb.MustRun("test", "-e", "/srv/reached")
}
