package runner

import (
	"os"
	"strings"
)

// readBootID returns the random id that the kernel creates at each boot. If the id is not readable, it returns "", and
// each start of the agent counts as a boot.
func readBootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}
