package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// startFarPart runs this program again in an empty network namespace, where it calls runFarPart. So the routers leave
// the network of this machine unchanged. The programs are secgossip, and optionally Serf and a former commit.
func startFarPart(ctx context.Context, name string, programs []*program) error {
	if reason := lab.WhyNoNetworks(ctx); reason != "" {
		fmt.Printf("Skipped the part %s: %s\n\n", name, reason)
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	command := exec.CommandContext(ctx, "unshare", "--net", self, "-far-part", name, "-bin", programs[0].bin)
	for _, p := range programs[1:] {
		if p.name == serfName {
			command.Args = append(command.Args, "-far-serf", p.bin)
		} else {
			command.Args = append(command.Args, "-former", p.name, "-far-former", p.bin)
		}
	}
	command.Stdout, command.Stderr = os.Stdout, os.Stderr
	command.Cancel = func() error { return command.Process.Signal(os.Interrupt) } // so that it removes its hosts
	return command.Run()
}

// runFarPart runs a part that needs routers.
func runFarPart(ctx context.Context, name string, builds []*program, serfBin string) error {
	if addresses, err := net.InterfaceAddrs(); err != nil || len(addresses) > 0 {
		return errors.Join(err, errors.New("-far-part needs an empty network namespace: use -parts "+name))
	}
	if name == "lossy" {
		return compareOnLossyLink(ctx, builds)
	}
	return compareFarClusters(ctx, builds, serfBin)
}
