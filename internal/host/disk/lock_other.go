//go:build (!unix && !windows) || aix || solaris

package disk

import (
	"os"
	"time"
)

// lock does nothing on this platform, so concurrent transactions in one folder are not detected.
func lock(*os.File, bool, time.Duration) bool { return true }
