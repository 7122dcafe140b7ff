package confine

import (
	"fmt"

	"github.com/landlock-lsm/go-landlock/landlock"
	"golang.org/x/sys/unix"
)

// LandlockABI returns the Landlock ABI version of this kernel, or 0 without Landlock.
func LandlockABI() int {
	version, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION)
	if errno != 0 {
		return 0
	}
	return int(version)
}

// landlockConfig returns a configuration that handles exactly the access rights of the policy's ABI, even on a newer
// kernel. This way, tests can show that the fallbacks for older kernels work alone.
//
// It does not restrict the network, because multipath TCP bypasses Landlock's network rules.
func (p Policy) landlockConfig() landlock.Config {
	known := []landlock.Config{
		landlock.V1, landlock.V2, landlock.V3, landlock.V4, landlock.V5, landlock.V6, landlock.V7, landlock.V8,
	}
	config := known[min(p.LandlockABI, len(known))-1]
	config.HandledAccessNet = 0
	return config
}

// AllowAccess returns a rule that grants access below the paths. It omits the rights that the policy's ABI lacks.
func (p Policy) AllowAccess(access landlock.AccessFSSet, paths ...string) landlock.FSRule {
	return landlock.PathAccess(access&p.landlockConfig().HandledAccessFS, paths...)
}

// RestrictFiles forbids all access to files that the rules do not grant. The policy must have a Landlock ABI. It
// also has the effect of ForbidNewPrivileges.
func (p Policy) RestrictFiles(rules ...landlock.Rule) error {
	if err := p.landlockConfig().Restrict(rules...); err != nil {
		return fmt.Errorf("landlock: %w", err)
	}
	return nil
}
