package install

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"github.com/secgossip/secgossip/internal/parse/pattern"
	"github.com/secgossip/secgossip/internal/problem"
)

// namePattern matches the name that `make package` gives to a package for hosts.
var namePattern = pattern.New(`^secgossip_([0-9A-Za-z.+~-]+)_linux_([a-z0-9]+)\.(deb|rpm|tar\.gz)$`)

// packageFile is a package on the laptop.
type packageFile struct {
	path, version string
	architecture  string // as Go names it
	form          string // deb, rpm or tar
}

// Packages holds the packages in a folder, or one named package.
type Packages struct {
	files   []packageFile // all have the same version
	isNamed bool
}

// FindPackages returns the package at path, or the packages with the highest version in that folder.
func FindPackages(path string) (Packages, error) {
	info, err := os.Stat(path)
	if err != nil {
		return Packages{}, err
	}
	paths := []string{path}
	if info.IsDir() {
		entries, err := os.ReadDir(path)
		if err != nil {
			return Packages{}, err
		}
		paths = nil
		for _, entry := range entries {
			paths = append(paths, filepath.Join(path, entry.Name()))
		}
	}
	var files []packageFile
	for _, path := range paths {
		if m := namePattern().FindStringSubmatch(filepath.Base(path)); m != nil {
			files = append(files, packageFile{path, m[1], m[2], strings.TrimSuffix(m[3], ".gz")})
		}
	}
	if len(files) == 0 {
		return Packages{}, fmt.Errorf(
			"no package found at %q: expected a file named secgossip_VERSION_linux_ARCH.deb, .rpm or .tar.gz", path)
	}
	newest := slices.MaxFunc(files, func(a, b packageFile) int { return compareVersions(a.version, b.version) })
	isOlder := func(f packageFile) bool { return f.version != newest.version }
	return Packages{slices.DeleteFunc(files, isOlder), !info.IsDir()}, nil
}

// compareVersions is like cmp.Compare. A text that is no version, such as "dev", is lower than each version.
func compareVersions(a, b string) int { return semver.Compare("v"+a, "v"+b) }

// choose returns the package for a host. A host keeps its form. A new host gets that of its package manager, or tar.
func (p Packages) choose(host facts) (packageFile, error) {
	architecture := host.processor
	if name, ok := map[string]string{"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm"}[architecture]; ok {
		architecture = name
	}
	forms := []string{host.manager, "tar"}
	switch {
	case host.form != "":
		forms = []string{host.form}
	case host.manager == "":
		forms = []string{"tar"}
	case host.is32Bit && strings.HasSuffix(architecture, "64"):
		forms = []string{"tar"} // the package manager refuses the kernel's architecture, but the static program runs
	}
	if host.system != "Linux" {
		return packageFile{}, fmt.Errorf("the host runs %.40q, but the packages require Linux", host.system)
	}
	for _, form := range forms {
		for _, file := range p.files {
			if file.form == form && file.architecture == architecture {
				return file, nil
			}
		}
	}
	return packageFile{}, problem.New(
		fmt.Errorf("cannot find the package that the host needs: version %s for %.40q, in %.40s format",
			p.files[0].version, architecture, strings.Join(forms, " or ")),
		"nothing was changed on that host; specify that package or a folder that contains it. "+
			"An existing installation keeps its package format")
}

// contents is a package in memory.
type contents struct {
	packageFile
	data        []byte
	programHash string // empty for an rpm
}

// readContents reads the package, and finds the hash of its program.
func (f packageFile) readContents() (c contents, err error) {
	c.packageFile = f
	if c.data, err = os.ReadFile(f.path); err != nil || f.form == "rpm" {
		return c, err
	}
	if c.programHash, err = hashProgram(c.data); err != nil {
		return c, problem.New(fmt.Errorf("%q is damaged: %w", f.path, err), "copy or build the package again")
	}
	return c, nil
}

// hasProgram reports whether the package contains the program with this SHA-256. The version is not enough, because
// two builds of a changed source tree have the same version.
func (c contents) hasProgram(hash string) bool {
	if c.form == "rpm" { // the uncompressed header lists the hash of each file
		return len(hash) == 2*sha256.Size && bytes.Contains(c.data, []byte(hash))
	}
	return hash == c.programHash
}

// hashProgram returns the SHA-256 of the program in a tar archive or a deb.
func hashProgram(data []byte) (string, error) {
	const memberHeaderSize = 60 // of ar, the outer format of a deb
	if bytes.HasPrefix(data, []byte("!<arch>\n")) {
		start := bytes.Index(data, []byte("data.tar.gz")) + memberHeaderSize
		data = data[min(start, len(data)):]
	}
	unpacked, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return "", err
	}
	for archive := tar.NewReader(unpacked); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return "", errors.New("it does not contain the secgossip binary")
		} else if err != nil {
			return "", err
		}
		if strings.HasSuffix(header.Name, "/bin/secgossip") {
			hash := sha256.New()
			_, err := io.Copy(hash, archive)
			return fmt.Sprintf("%x", hash.Sum(nil)), err
		}
	}
}
