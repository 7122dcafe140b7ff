// Command enter executes its arguments with the capabilities and the seccomp filter of an ordinary container. It needs
// root. `make container` starts it in new namespaces.
package main

import (
	"errors"
	"flag"
	"log"
	"os"
	"runtime"
	"slices"
	"syscall"

	"github.com/secgossip/secgossip/internal/test/container"
)

func main() {
	hasLandlock := flag.Bool("landlock", true, "allow Landlock")
	flag.Parse()
	refused := container.RefusedCalls
	if !*hasLandlock {
		refused = slices.Concat(refused, container.LandlockCalls)
	}
	runtime.LockOSThread()
	if err := errors.Join(container.RefuseCalls(refused),
		container.KeepCapabilities(container.Capabilities)); err != nil {
		log.Fatal(err)
	}
	log.Fatal(syscall.Exec("/usr/bin/env", append([]string{"env", "TEST_MACHINE="}, flag.Args()...), os.Environ()))
}
