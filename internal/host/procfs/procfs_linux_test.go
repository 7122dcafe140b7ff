package procfs

import (
	"os"
	"reflect"
	"slices"
	"testing"
)

func TestMountPathsMayContainWhiteSpace(t *testing.T) {
	got := ParseMounts("21 20 8:2 /a\\134b /srv/my\\040app\u00a0-\\040x rw,noexec shared:9 master:1 - ext4 /dev/sda2 rw\ncut\n")
	expected := []Mount{{"21", "8:2", `/a\b`, "/srv/my app\u00a0- x", []string{"rw", "noexec"}, "ext4"}}
	if !reflect.DeepEqual(got, expected) {
		t.Errorf("got %q, expected %q", got, expected)
	}
}

func TestNameOfAProcessShiftsNoField(t *testing.T) {
	if err := os.WriteFile("/proc/self/comm", []byte("a) Z 1 2 (\n3"), 0); err != nil {
		t.Fatal(err)
	}
	p, exists := ReadProcess(os.Getpid())
	if !exists || p.Parent != os.Getppid() || p.State == 'Z' {
		t.Errorf("got %+v, expected a live child of %d", p, os.Getppid())
	}
	if !slices.ContainsFunc(ListProcesses(), func(other Process) bool { return other.PID == p.PID }) {
		t.Errorf("the list omits process %d", p.PID)
	}
	if p, exists := ReadProcess(1 << 30); exists {
		t.Errorf("got %+v, expected no process", p)
	}
}
