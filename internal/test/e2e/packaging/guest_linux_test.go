package packaging

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/machine"
)

var imageCache = flag.String("images", "", "`FOLDER` that keeps the disk image of the guests")

// The guest replaces the rpm host of a fleet. It is web-1, the only keeper.
const (
	guestAddress = "10.9.0.2"
	guestLine    = "web-1 " + rpmLogin + " all guest\n"
)

// hardening describes the security settings of a guest.
type hardening struct {
	kernelOptions string
	setup         string // script that root runs once
	proof         string // script that fails unless the settings are in effect
	hasLandlock   bool
	missingLayer  string // sandbox layer that the settings rule out, or empty
}

// cisSetup applies the settings of the CIS benchmark that affect logins, programs and sandboxes.
const cisSetup = `
for folder in /tmp /dev/shm; do echo tmpfs $folder tmpfs nosuid,nodev,noexec; done >>/etc/fstab
for folder in /home /var/tmp; do echo $folder $folder none bind,nosuid,nodev,noexec; done >>/etc/fstab
echo proc /proc proc hidepid=2 >>/etc/fstab
printf '%s\n' user.max_user_namespaces=0 kernel.yama.ptrace_scope=3 fs.suid_dumpable=0 >/etc/sysctl.d/cis.conf
echo session optional pam_umask.so umask=077 | tee -a /etc/pam.d/common-session*
echo Defaults use_pty,umask=0077,umask_override,logfile=/var/log/sudo.log,log_input,log_output >/etc/sudoers.d/cis
chmod 700 ~deploy
mount -a; sysctl --system
for folder in /tmp /dev/shm /proc; do mount -o remount $folder; done`

const cisProof = `aa-enabled; test "$(umask)" = 0077; test "$(sysctl -n user.max_user_namespaces)" = 0
for folder in /tmp /dev/shm /home /var/tmp; do findmnt -O noexec $folder; done; findmnt /proc | grep hidepid
grep landlock /sys/kernel/security/lsm`

func TestGuestWorksWithSELinuxAndStopsABadRollout(t *testing.T) {
	g := setUpGuest(t, hardening{
		kernelOptions: "lsm=lockdown,yama,selinux", // user namespaces replace Landlock
		proof:         `test "$(getenforce)" = Enforcing; grep -v landlock /sys/kernel/security/lsm`,
	})
	g.checkMissingServiceStopsRollout()
}

func TestGuestWorksWithAppArmorAndCISAndSurvivesPowerCuts(t *testing.T) {
	g := setUpGuest(t, hardening{
		kernelOptions: "lsm=landlock,lockdown,yama,apparmor",
		setup:         cisSetup,
		proof:         cisProof,
		hasLandlock:   true,
		missingLayer:  "handler's socket reports", // they need ptrace
	})
	g.cutPowerRepeatedly()
	g.checkJobs()
}

// guestFleet is a fleet in which one host is a virtual machine.
type guestFleet struct {
	fleet
	hardening
	t     *testing.T
	guest *machine.Guest
}

// setUpGuest boots a guest and creates a cluster on it, as in the README. It checks all jobs before and after a
// rollout that reboots the guest.
func setUpGuest(t *testing.T, h hardening) guestFleet {
	if *imageCache == "" {
		t.Skip("needs QEMU and the internet: make guests runs it")
	}
	image := machine.BuildImage(t, *imageCache, guestAddress+"/24")
	g := guestFleet{fleet: newFleet(t), hardening: h, t: t}
	g.guest = machine.NewGuest(t, image, g.rpm, h.kernelOptions)
	g.laptop.Install(image.KeyPath(), "root/.ssh/id_ecdsa")
	g.laptop.Install("testdata/record", "root/record")
	g.run(0, "chmod 600 .ssh/id_ecdsa && mkdir bin && mv packages bin")
	for folder, source := range map[string]string{"": "../../../../examples/site", "guest": "testdata/guest"} {
		if err := os.CopyFS(g.laptop.Path("root/site/"+folder), os.DirFS(source)); err != nil {
			t.Fatal(err)
		}
	}
	g.laptop.Write("root/site/hosts", guestLine, 0o644)
	readme, err := os.ReadFile("../../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	initLine := regexp.MustCompile(`(?m)^secgossip init .* --install bin/packages .*$`).Find(readme)
	if initLine == nil {
		t.Fatal("the README has no init with --install")
	}

	g.guest.Boot()
	g.run(0, "ssh root@"+guestAddress+" install /dev/stdin /usr/local/bin/record <record")
	g.runAsRoot(h.setup)
	g.runAsRoot(h.proof)
	g.run(0, string(initLine)+" --create-passphrase-file pass", `installed \S+ \(deb\)`, "Created cluster")
	g.checkJobs()

	g.runAsRoot(appSetup)
	g.rollOutReboot(0, `web-1: done`)
	g.runAsRoot("systemctl is-active app")
	g.checkJobs()
	return g
}

// runAsRoot runs a script in the guest, and returns its output.
func (g guestFleet) runAsRoot(script string) string {
	g.t.Helper()
	return g.laptop.MustRun("sh", "-c", `printf '%s\n' "$0" | ssh root@`+guestAddress+" sh -e", script)
}

// checkJobs checks that each kind of job works under the guest's hardening, and causes no denial.
func (g guestFleet) checkJobs() {
	g.t.Helper()
	g.runAsRoot(g.proof)
	g.awaitAgent()
	const secgossip = "secgossip --timeout 2m "
	g.run(0, secgossip+"event --output greet world", `web-1 \| hello world`)
	g.run(0, secgossip+"query disk --node web-1", `web-1.* free`)
	g.run(0, secgossip+"event --output as-deploy", `web-1 \| ran as deploy`)
	g.run(0, secgossip+"event --output as-root", `web-1 \| ran as root`)
	g.run(0, secgossip+"keys rotate", `web-1 +done`)
	g.checkLayers()

	// The record of the agent's start proves that the audit log works.
	records := g.runAsRoot("grep -aq 'SERVICE_START.*unit=secgossip ' /var/log/audit/audit.log\n" +
		"dmesg | grep -ahE 'avc: +denied|SELINUX_ERR|apparmor=.DENIED' - /var/log/audit/audit.log* || test $? = 1")
	for denial := range strings.Lines(records) {
		if strings.Contains(denial, "secgossip") {
			g.t.Errorf("got the denial %s, expected none for our programs", denial)
		}
	}
}

// checkLayers checks that `info` lists the layers as enforced for the network process and for the handler query-layers.
// It also checks that the handler observes their effects.
func (g guestFleet) checkLayers() {
	g.t.Helper()
	info := g.mustCall("info")
	var prefix string
	for _, handler := range g.mustCall("handlers").Handlers {
		if strings.HasSuffix(handler.Program, "query-layers") {
			prefix = fmt.Sprint(handler.Number, " ")
		}
	}
	layers := make(map[string]string)
	for name, state := range info.Sandbox {
		if layer, isMatch := strings.CutPrefix(name, prefix); isMatch {
			layers["handler's "+layer] = state
		}
	}
	for layer, state := range info.Confinement {
		layers["network process's "+layer] = state
	}
	for layer, state := range layers {
		if isExpected := layer != g.missingLayer; strings.HasPrefix(state, "enforced: true") != isExpected {
			g.t.Errorf("the %s layer is %q, expected its enforcement to be %t", layer, state, isExpected)
		}
	}
	for _, layer := range []string{"handler's files", "network process's files"} {
		if state := layers[layer]; state == "" || strings.Contains(state, "Landlock") != g.hasLandlock {
			g.t.Errorf("the %s layer is %q, expected the use of Landlock to be %t", layer, state, g.hasLandlock)
		}
	}
	observed := []string{"user", "privileges", "bounding set", "limits", "files", "namespaces"}
	g.run(0, "secgossip --timeout 2m query layers --node web-1", strings.Join(observed, `\s+web-1 \| `)+`\n`)
	g.run(5, "secgossip --timeout 2m query connect --node web-1", "/dev/tcp/127.0.0.1/22: Operation not permitted")
}
