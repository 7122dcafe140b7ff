package sandbox

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// ListWritableMounts returns the mounts of the host that decide where a write to the writable paths goes. A run misses
// each such mount that is added after its start, and would write to the folder below that mount.
func (c *Confinement) ListWritableMounts() []Mount {
	writable, err := c.writablePaths()
	if err != nil || len(writable) == 0 { // no run starts after that error
		return nil
	}
	text, _ := os.ReadFile(filepath.Join(filepath.Dir(findHostMounts()), "mountinfo")) // no run starts without /proc
	return selectMounts(string(text), writable, c.isolation != noIsolation)
}

// selectMounts returns the mounts in a mountinfo file that are on or above a path. With private mounts, those within a
// path count too. Without private mounts, a run can use these mounts.
func selectMounts(mountinfo string, paths []string, hasPrivateMounts bool) (mounts []Mount) {
	unescaper := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(mountinfo) {
		fields := strings.Split(line, " ") // see proc_pid_mountinfo(5)
		if len(fields) < 5 {
			continue
		}
		mount := Mount{Path: unescaper.Replace(fields[4]), device: fields[2], root: fields[3]}
		isAffected := func(path string) bool {
			return IsPathWithin(path, mount.Path) || (hasPrivateMounts && IsPathWithin(mount.Path, path))
		}
		if slices.ContainsFunc(paths, isAffected) {
			mounts = append(mounts, mount)
		}
	}
	return mounts
}
