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
	// bootTimeout limits the whole run of a virtual machine.
	bootTimeout = time.Hour
	// kernelOptions limits kernel messages to errors, and makes a panic end the virtual machine. boot appends
	// "--" and the arguments of process 1.
	kernelOptions = "console=ttyS0 loglevel=4 panic=-1"
)

// boot runs a kernel in QEMU, copies its console output to console, and returns the report of [runGuest]. The
// virtual machine has no network and no disk. Its clock counts instructions and skips idle time, so that a
// busy host causes no timeouts.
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

// printableWriter removes ASCII control characters, except for newlines and tabs, from the text that it writes.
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
