// Command package builds the packages of a release. For each Linux program it writes a deb, an rpm, a tar
// archive and a container image, which contain the same files. For a program of another system it writes an archive
// with the client. The output is reproducible.
package main

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// release holds the settings that all packages of one version share.
type release struct {
	source  string // path of the source tree
	runs    string // secgossip binary for this machine; generates the man pages and completions
	version string
	date    time.Time // modification time of all files
}

func main() {
	r := release{}
	flag.StringVar(&r.source, "source", "../..", "`FOLDER` of the source tree")
	flag.StringVar(&r.runs, "runs", "", "`PROGRAM` that this machine can run")
	flag.StringVar(&r.version, "version", "", "`VERSION` of the release")
	date := flag.String("date", "", "`DATE` of the release, as in 2006-01-02")
	out := flag.String("out", "", "`FOLDER` for the packages")
	flag.Parse()
	var err error
	if r.date, err = time.Parse(time.DateOnly, *date); err == nil {
		err = r.packAll(flag.Args(), *out)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "package:", err)
		os.Exit(1)
	}
}

// packAll builds the packages of all programs and writes SHA256SUMS.
func (r release) packAll(programs []string, out string) error {
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	var sums strings.Builder
	for _, program := range programs {
		made, err := r.pack(program, out)
		if err != nil {
			return fmt.Errorf("%s: %w", program, err)
		}
		for _, path := range made {
			content, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(content), filepath.Base(path))
		}
	}
	fmt.Print(sums.String())
	return os.WriteFile(filepath.Join(out, "SHA256SUMS"), []byte(sums.String()), 0o644)
}

// pack builds the packages of one program and returns their paths.
func (r release) pack(program, out string) (made []string, err error) {
	files, err := os.MkdirTemp("", "secgossip-package-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(files)
	parts, err := readProgramInfo(r.source, program)
	if err != nil {
		return nil, err
	}
	if err := r.layOut(files, program, parts); err != nil {
		return nil, err
	}
	name, formats := formatsFor(parts.os)
	for _, format := range formats {
		path := filepath.Join(out, fmt.Sprintf("%s_%s_%s_%s%s", name, r.version, parts.os, parts.arch, format.suffix))
		if err := format.write(r, files, parts.arch, path); err != nil {
			return nil, fmt.Errorf("%s: %w", filepath.Base(path), err)
		}
		made = append(made, path)
	}
	return made, nil
}

// format is a kind of package file.
type format struct {
	suffix string
	write  func(r release, files, arch, path string) error
}

// formatsFor returns the package name and the formats for a system. Clients have another name, so that a pattern such
// as secgossip_*_amd64.tar.gz matches only the package for hosts.
func formatsFor(system string) (name string, formats []format) {
	switch system {
	case "linux":
		return "secgossip", []format{
			{".deb", release.writeDeb},
			{".rpm", release.writeRPM},
			{".tar.gz", release.writeArchive},
			{".oci.tar", release.writeImage},
		}
	case "windows":
		return "secgossip-client", []format{{".zip", release.writeZip}}
	}
	return "secgossip-client", []format{{".tar.gz", release.writeArchive}}
}
