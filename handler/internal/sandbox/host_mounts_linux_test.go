package sandbox

import (
	"slices"
	"testing"

	"github.com/secgossip/secgossip/internal/host/procfs"
)

func TestMountWithinAWritablePathCountsOnlyWithPrivateMounts(t *testing.T) {
	const mountinfo = "20 1 8:1 / / rw - ext4 /dev/sda1 rw\n" +
		"21 20 8:2 / /srv/my\\040app rw - ext4 /dev/sda2 rw\n" +
		"22 21 8:3 /sub /srv/my\\040app/data rw - ext4 /dev/sda3 rw\n" +
		"23 20 0:9 / /srv/my rw - tmpfs tmpfs rw\n"
	all := []Mount{{"/", "8:1", "/"}, {"/srv/my app", "8:2", "/"}, {"/srv/my app/data", "8:3", "/sub"}}
	for isPrivate, expected := range map[bool][]Mount{true: all, false: all[:2]} {
		if got := selectMounts(procfs.ParseMounts(mountinfo), []string{"/srv/my app"}, isPrivate); !slices.Equal(got, expected) {
			t.Errorf("private %t: got %v, expected %v", isPrivate, got, expected)
		}
	}
}
