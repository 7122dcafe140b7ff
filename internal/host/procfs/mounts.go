package procfs

import (
	"os"
	"strings"
)

// Mount is a line of a mountinfo file. See proc_pid_mountinfo(5).
type Mount struct {
	ID      string
	Device  string // MAJOR:MINOR
	Root    string // the folder of the file system that is mounted
	Path    string
	Options []string
	Type    string // of the file system
}

// ReadMounts returns the mounts of the process with this folder, such as /proc/self. If mounts are stacked, the last
// mount is visible.
func ReadMounts(process string) ([]Mount, error) {
	text, err := os.ReadFile(process + "/mountinfo")
	return ParseMounts(string(text)), err
}

// ParseMounts returns the mounts in the text of a mountinfo file.
func ParseMounts(text string) (mounts []Mount) {
	unescaper := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(text) {
		mount, fileSystem, _ := strings.Cut(line, " - ")
		fields := strings.Split(mount, " ") // a path may contain other white space
		if len(fields) < 6 {
			continue
		}
		kind, _, _ := strings.Cut(fileSystem, " ")
		mounts = append(mounts, Mount{
			ID: fields[0], Device: fields[2], Root: unescaper.Replace(fields[3]), Path: unescaper.Replace(fields[4]),
			Options: strings.Split(fields[5], ","), Type: kind,
		})
	}
	return mounts
}
