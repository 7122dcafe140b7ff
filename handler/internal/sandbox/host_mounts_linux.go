package sandbox

import (
	"path/filepath"
	"slices"

	"github.com/secgossip/secgossip/internal/host/procfs"
)

// ListWritableMounts returns the mounts of the host that decide where a write to the writable paths goes. A run misses
// each such mount that is added after its start, and would write to the folder below that mount.
func (c *Confinement) ListWritableMounts() []Mount {
	writable, err := c.writablePaths()
	if err != nil || len(writable) == 0 { // no run starts after that error
		return nil
	}
	mounts, _ := procfs.ReadMounts(filepath.Dir(findHostMounts())) // no run starts without /proc
	return selectMounts(mounts, writable, c.isolation != noIsolation)
}

// selectMounts returns the mounts that are on or above a path. With private mounts, those within a path count too.
// Without private mounts, a run can use these mounts.
func selectMounts(all []procfs.Mount, paths []string, hasPrivateMounts bool) (mounts []Mount) {
	for _, mount := range all {
		isAffected := func(path string) bool {
			return IsPathWithin(path, mount.Path) || (hasPrivateMounts && IsPathWithin(mount.Path, path))
		}
		if slices.ContainsFunc(paths, isAffected) {
			mounts = append(mounts, Mount{Path: mount.Path, device: mount.Device, root: mount.Root})
		}
	}
	return mounts
}
