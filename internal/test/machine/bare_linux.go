package machine

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// InstallBareDebian installs a minimal Debian into folder. Call it before New. It copies the essential
// packages, the named packages and their dependencies from this host. That takes a second and needs no
// network, whereas debootstrap takes a minute.
func InstallBareDebian(t testing.TB, folder string, names ...string) {
	t.Helper()
	status, err := os.ReadFile("/var/lib/dpkg/status")
	if errors.Is(err, fs.ErrNotExist) {
		missing.Skipf(t, "a bare Debian is made from an installed one, and here is none")
	}
	if err != nil {
		t.Fatal(err)
	}
	installed := parsePackages(string(status))
	for name, p := range installed {
		if p.isEssential {
			names = append(names, name)
		}
	}
	chosen := make(map[string]*installedPackage)
	for len(names) > 0 {
		name := names[0]
		names = names[1:]
		if p := installed[name]; p != nil && chosen[name] == nil {
			chosen[name] = p
			names = append(names, p.dependencies...)
		}
	}
	if err := copyPackages(folder, chosen); err != nil {
		t.Fatal(err)
	}
}

// installedPackage is an entry in dpkg's status file.
type installedPackage struct {
	text         string
	isEssential  bool     // marked as essential or required
	dependencies []string // includes all alternatives; only installed packages are copied
}

var (
	statusFieldPattern    = regexp.MustCompile(`(?m)^([A-Z][\w-]*): (.*)$`)
	dependencyNamePattern = regexp.MustCompile(`(?:^|[,|])\s*([a-z0-9][a-z0-9.+-]*)`)
)

func parsePackages(status string) map[string]*installedPackage {
	all := make(map[string]*installedPackage)
	for text := range strings.SplitSeq(status, "\n\n") {
		fields := make(map[string]string)
		for _, field := range statusFieldPattern.FindAllStringSubmatch(text, -1) {
			fields[field[1]] = field[2]
		}
		if fields["Status"] != "install ok installed" {
			continue
		}
		p := &installedPackage{text: text, isEssential: fields["Essential"] == "yes" || fields["Priority"] == "required"}
		for _, need := range dependencyNamePattern.FindAllStringSubmatch(fields["Pre-Depends"]+","+fields["Depends"], -1) {
			p.dependencies = append(p.dependencies, need[1])
		}
		all[fields["Package"]] = p
	}
	return all
}

// copyPackages copies the files and the dpkg metadata of the chosen packages to folder. It creates the
// accounts of a fresh installation.
func copyPackages(folder string, chosen map[string]*installedPackage) error {
	for _, merged := range []string{"bin", "sbin", "lib", "lib64"} {
		if err := errors.Join(os.MkdirAll(filepath.Join(folder, "usr", merged), 0o755), os.Symlink("usr/"+merged, filepath.Join(folder, merged))); err != nil {
			return err
		}
	}
	out, err := exec.Command("dpkg-query", append([]string{"-L"}, slices.Collect(maps.Keys(chosen))...)...).Output()
	if err != nil {
		return fmt.Errorf("dpkg-query: %w", err)
	}
	var list, status strings.Builder
	unneeded := regexp.MustCompile(`^/usr/share/(doc|man|locale|info|i18n)/|^/(bin|sbin|lib|lib64|proc|sys|dev)?$|^/\.$`)
	for path := range strings.Lines(string(out)) {
		path = strings.TrimSuffix(path, "\n")
		if _, err := os.Lstat(path); err == nil && !unneeded.MatchString(path) {
			list.WriteString(path + "\n")
		}
	}
	for name, p := range chosen {
		status.WriteString(p.text + "\n\n")
		for _, pattern := range []string{name + ".*", name + ":*"} {
			known, err := filepath.Glob("/var/lib/dpkg/info/" + pattern)
			if err != nil {
				return err
			}
			list.WriteString(strings.Join(known, "\n") + "\n")
		}
	}
	links, err := filepath.Glob("/etc/alternatives/*")
	if err != nil {
		return err
	}
	list.WriteString(strings.Join(links, "\n") + "\n")
	files := exec.Command("sh", "-c", `tar -cf - -C / --no-recursion --files-from=- 2>/dev/null | tar -xf - --keep-directory-symlink -C "$0"`, folder)
	files.Stdin = strings.NewReader(strings.ReplaceAll(strings.ReplaceAll(list.String(), "\n\n", "\n"), "\n/", "\n"))
	if said, err := files.CombinedOutput(); err != nil {
		return fmt.Errorf("copying: %w: %s", err, said)
	}
	for from, to := range map[string]string{"passwd.master": "passwd", "group.master": "group"} {
		content, err := os.ReadFile(filepath.Join("/usr/share/base-passwd", from))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(folder, "etc", to), content, 0o644); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(folder, "var/lib/dpkg/status"), []byte(status.String()), 0o644)
}
