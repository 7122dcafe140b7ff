package sandbox

import (
	"fmt"

	"github.com/secgossip/secgossip/internal/shell"
)

// FindVolatileFolder returns the folder above path that a boot may empty, or "".
func FindVolatileFolder(path string) string {
	for _, folder := range []string{"/run", "/tmp", "/dev/shm"} {
		if IsPathWithin(path, folder) {
			return folder
		}
	}
	return ""
}

// AdviseTmpfiles returns a sentence on how to create a path in a volatile folder at each boot.
func AdviseTmpfiles(path, owner string) string {
	return fmt.Sprintf("A reboot may empty %s, so also add the line %s to /etc/tmpfiles.d/handlers.conf, "+
		"with d in place of f for a folder",
		FindVolatileFolder(path), shell.Quote(fmt.Sprintf("f %s - %s", path, owner)))
}
