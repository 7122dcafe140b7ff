package machine

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// bootTimeout limits a boot and a shutdown. Emulation on a busy machine needs minutes.
const bootTimeout = 10 * time.Minute

// commonKernelOptions holds the options of all guests. The last three speed up emulation. For example, QEMU would
// translate a library again for each random address.
const commonKernelOptions = "root=/dev/vda rw console=ttyS0 loglevel=4 panic=-1 mitigations=off nowatchdog norandmaps"

// A Guest is a virtual machine in QEMU. Unlike a [Machine], it has its own kernel and page cache.
type Guest struct {
	t             testing.TB
	command       []string // starts QEMU
	disk, console string   // paths on this host

	stopQEMU context.CancelFunc
	exited   chan struct{} // closed after QEMU has exited
}

// NewGuest creates a guest with a copy of the image's disk, without booting it. It switches the machine replaced
// off, and connects the guest to the network in its place. The guest has no other network.
func NewGuest(t testing.TB, image Image, replaced *Machine, kernelOptions string) *Guest {
	t.Helper()
	folder := t.TempDir()
	g := &Guest{t: t, disk: filepath.Join(folder, "disk"), console: filepath.Join(folder, "console")}
	if out, err := exec.Command("cp", "--sparse=always", image.path("disk"), g.disk).CombinedOutput(); err != nil {
		t.Fatalf("cannot copy the disk: %v: %s", err, out)
	}
	replaced.CutPower()
	const connect = `ip address flush dev eth0; ip tuntap add tap0 mode tap; ip link add switch up type bridge
		ip link set eth0 master switch; ip link set tap0 master switch up`
	if _, err := replaced.namespace.Run(t.Context(), "sh", "-ec", connect); err != nil {
		t.Fatal(err)
	}
	// The cache mode "unsafe" only spares the disk of this host. The guest still has to flush its own page cache.
	g.command = slices.Concat(replaced.namespace.Prefix(), []string{"qemu-system-x86_64"}, chooseProcessor(t), []string{
		"-m", "1536", "-nodefaults", "-no-user-config", "-no-reboot", "-display", "none", "-serial", "stdio",
		"-drive", "format=raw,if=virtio,cache=unsafe,file=" + g.disk, "-device", "virtio-rng-pci",
		"-netdev", "tap,id=tap,ifname=tap0,script=no,downscript=no", "-device", "virtio-net-pci,netdev=tap,romfile=",
		"-kernel", image.path("kernel"), "-initrd", image.path("initrd"),
		"-append", commonKernelOptions + " " + kernelOptions,
	})
	t.Cleanup(g.CutPower)
	return g
}

// chooseProcessor returns the flags that select KVM if it can work, and otherwise emulation.
func chooseProcessor(t testing.TB) []string {
	// The emulated processor has instructions for AES-GCM. More features would only slow the emulation down.
	emulation := []string{"-accel", "tcg", "-cpu", "qemu64,+aes,+pclmulqdq,+ssse3,+sse4.1,+sse4.2,+popcnt"}
	features, err := os.ReadFile("/proc/cpuinfo")
	if err != nil {
		t.Fatal(err)
	}
	// Without support by the processor, /dev/kvm may exist, but cannot run an ordinary kernel.
	if !regexp.MustCompile(`\b(vmx|svm)\b`).Match(features) {
		return emulation
	}
	return append([]string{"-accel", "kvm"}, emulation...) // QEMU uses the first accelerator that works
}

// Boot starts the guest, and waits until systemd has started the enabled units.
func (g *Guest) Boot() {
	g.t.Helper()
	console, err := os.Create(g.console)
	if err != nil {
		g.t.Fatal(err)
	}
	defer console.Close()
	ctx, stop := context.WithCancel(context.Background())
	qemu := exec.CommandContext(ctx, g.command[0], g.command[1:]...)
	qemu.Stdout, qemu.Stderr = console, console
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := qemu.Start(); err != nil {
		stop()
		g.t.Fatal(err)
	}
	g.stopQEMU, g.exited = stop, make(chan struct{})
	go func() {
		_ = qemu.Wait() // the console shows any error
		close(g.exited)
	}()
	err = lab.AwaitFor(g.t.Context(), bootTimeout, func(context.Context) error {
		text, err := os.ReadFile(g.console)
		if err != nil || strings.Contains(string(text), "multi-user.target") {
			return err
		}
		err = fmt.Errorf("the guest has not booted:\n%s", text)
		if lab.HasEnded(qemu.Process.Pid) {
			return lab.MarkFinal(err)
		}
		return err
	})
	if err != nil {
		g.t.Fatal(err)
	}
}

// AwaitShutdown waits until the guest has shut down. QEMU also exits if the guest reboots.
func (g *Guest) AwaitShutdown() {
	g.t.Helper()
	select {
	case <-g.exited:
		g.CutPower()
	case <-time.After(bootTimeout):
		g.t.Fatalf("the guest is still running after %v, expected a shutdown", bootTimeout)
	}
}

// CutPower kills QEMU. The guest loses all writes that its kernel has not yet sent to the disk.
func (g *Guest) CutPower() {
	if g.stopQEMU != nil {
		g.stopQEMU()
		<-g.exited
	}
}
