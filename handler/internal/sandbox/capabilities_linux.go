package sandbox

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/host/confine"
)

// These are the securebits of a thread, from linux/securebits.h. The next higher bit of each flag locks that flag.
const (
	secureNoRoot        = 1 << 0 // uid 0 grants no capabilities
	secureNoSetuidFixup = 1 << 2
	secureKeepCaps      = 1 << 4 // locked in the off state
	secureNoRaise       = 1 << 6 // no new ambient capabilities

	secureWanted = secureNoRoot | secureNoSetuidFixup | secureNoRaise
	secureLocks  = (secureWanted | secureKeepCaps) << 1
)

// dropCapabilities removes the capabilities of all threads, so that the program inherits none. All threads
// matter, because they stay alive in the shim during the run. If bounding is true, it also empties the bounding
// set and locks the securebits, which needs CAP_SETPCAP.
//
// Threat L05: no_new_privs already neutralizes set-uid files. The bounding set and the securebits are a
// second barrier. Only the calling thread sets them, because all processes of the run descend from this
// thread. Dropping 40 capabilities on every thread would take longer than all other steps together.
func dropCapabilities(bounding bool) error {
	if bounding {
		if err := confine.ClearBoundingSet(); err != nil {
			return err
		}
		if err := unix.Prctl(unix.PR_SET_SECUREBITS, secureWanted|secureLocks, 0, 0, 0); err != nil {
			return fmt.Errorf("securebits: %w", err)
		}
	}
	return confine.ClearCapabilities()
}

// verifyBounding checks that the bounding set of this thread is empty and that its securebits are locked.
func verifyBounding() error {
	if err := findBoundingCapability(); err != unix.EINVAL {
		return errors.Join(errors.New("a capability is in the bounding set"), err)
	}
	bits, err := unix.PrctlRetInt(unix.PR_GET_SECUREBITS, 0, 0, 0, 0)
	if err != nil || bits != secureWanted|secureLocks {
		return errors.Join(fmt.Errorf("securebits are %#x", bits), err)
	}
	return nil
}

// holdsCapability reports whether the capability is in the effective set of this thread.
func holdsCapability(capability int) (bool, error) {
	capabilities, err := confine.Capabilities()
	return capabilities[capability/32].Effective&(1<<(capability%32)) != 0, err
}
