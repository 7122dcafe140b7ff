package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"
)

const (
	qemu = "qemu-system-x86_64"
	// bootTimeout is when a virtual machine has hung.
	bootTimeout = time.Hour
	// kernelOptions silence the kernel but for errors, and have a crash end the virtual
	// machine. What follows two dashes are arguments of process 1.
	kernelOptions = "console=ttyS0 loglevel=4 panic=-1"
)

// boot starts a kernel, shows what it writes to its console, and returns what [beGuest]
// reported when it has ended. The virtual machine has no network and no disk. Its clock
// goes by what it computes and skips what it waits for, so that a busy host makes nothing
// there late.
func boot(ctx context.Context, kernel, image, tests, reportFile string, console io.Writer) (seen report, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, bootTimeout, fmt.Errorf("not done after %s", bootTimeout))
	defer cancel()
	if err := os.WriteFile(reportFile, nil, 0o600); err != nil {
		return seen, err
	}
	cmd := exec.CommandContext(ctx, qemu,
		"-accel", "tcg,thread=single", "-icount", "shift=0,sleep=off", "-cpu", "max", "-m", "1024",
		"-nodefaults", "-no-user-config", "-no-reboot", "-display", "none", "-nic", "none",
		"-serial", "stdio", "-serial", "file:"+reportFile,
		"-kernel", kernel, "-initrd", image, "-append", kernelOptions+" -- "+tests,
	)
	var stderr strings.Builder
	cmd.Stdout, cmd.Stderr = printableWriter{console}, &stderr
	if err := cmd.Run(); err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return seen, fmt.Errorf("QEMU: %w %s", err, strings.TrimSpace(stderr.String()))
	}
	text, err := os.ReadFile(reportFile)
	if err == nil {
		err = json.Unmarshal(text, &seen)
	}
	if err != nil {
		return seen, fmt.Errorf("the virtual machine ended without a report: %w", err)
	}
	return seen, nil
}

// printableWriter writes text without what a terminal would obey.
type printableWriter struct{ io.Writer }

func (p printableWriter) Write(text []byte) (int, error) {
	clean := strings.Map(func(r rune) rune {
		if r < ' ' && r != '\n' && r != '\t' || r == 0x7f {
			return -1
		}
		return r
	}, string(text))
	_, err := io.WriteString(p.Writer, clean)
	return len(text), err
}
