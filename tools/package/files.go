package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
)

// contents maps the path of each file in a package to a function that returns its content.
type contents map[string]func() ([]byte, error)

func readFile(path ...string) func() ([]byte, error) {
	return func() ([]byte, error) { return os.ReadFile(filepath.Join(path...)) }
}

// guides lists the patterns of the manual and its examples. They keep their paths, so that the links between them work.
var guides = []string{
	"README.md", "CHANGELOG.md", "SECURITY.md", "CONTRIBUTING.md", "LICENSE",
	"docs/*.md", "docs/*.png", "docs/*/*.md",
	"packaging/*.yaml", "packaging/*.service", "packaging/*.mjs", "api/secgossip/v1/agent.proto",
	"packaging/monitoring/alerts.yml", "examples/site/hosts", "examples/site/*.sh", "examples/site/*/*/*",
}

// listFiles returns the files of a package except the man pages. Outside Windows, the paths are relative to /usr or
// /usr/local.
func (r release) listFiles(program string, parts *programInfo) (contents, error) {
	printed := func(args ...string) func() ([]byte, error) { return exec.Command(r.runs, args...).Output }
	all, doc := contents{"secgossip.exe": readFile(program)}, "doc/"
	if parts.os != "windows" {
		all, doc = contents{
			"bin/secgossip": readFile(program),
			"share/bash-completion/completions/secgossip":    printed("completion", "bash"),
			"share/fish/vendor_completions.d/secgossip.fish": printed("completion", "fish"),
			"share/zsh/site-functions/_secgossip":            printed("completion", "zsh"),
		}, "share/doc/secgossip/"
	}
	if parts.os == "linux" {
		maps.Copy(all, contents{
			"bin/secgossip-shim":                      readFile(program + "-shim"),
			"lib/systemd/system/secgossip.service":    readFile(r.source, "packaging/secgossip.service"),
			"share/zsh/vendor-completions/_secgossip": printed("completion", "zsh"), // Debian's location
			doc + "alerts.yml":                        readFile(r.source, "packaging/monitoring/alerts.yml"),
			doc + "dashboard.json":                    readFile(r.source, "packaging/monitoring/dashboard.json"),
		})
	}
	all[doc+"copyright"] = parts.licences
	all[doc+"sbom.cdx.json"] = func() ([]byte, error) { return parts.listParts(r.version) }
	for _, pattern := range guides {
		names, _ := fs.Glob(os.DirFS(r.source), pattern) // the patterns are valid
		if len(names) == 0 {
			return nil, fmt.Errorf("no file matches %s", pattern)
		}
		for _, name := range names {
			all[doc+name] = readFile(r.source, name)
		}
	}
	return all, nil
}

// layOut writes the files of a package to dir.
func (r release) layOut(dir, program string, parts *programInfo) error {
	all, err := r.listFiles(program, parts)
	if err != nil {
		return err
	}
	for place, content := range all {
		text, err := content()
		if err != nil {
			return fmt.Errorf("%s: %w", place, err)
		}
		path := filepath.Join(dir, place)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, text, 0o644)); err != nil {
			return err
		}
	}
	if parts.os == "windows" {
		return r.normalize(dir)
	}
	manual := filepath.Join(dir, "share/man/man1")
	if err := os.MkdirAll(manual, 0o755); err != nil {
		return err
	}
	if out, err := exec.Command(r.runs, "man", manual).CombinedOutput(); err != nil {
		return fmt.Errorf("manual: %w: %s", err, out)
	}
	return r.normalize(dir)
}

// normalize sets fixed modes and the release date on all files, so that the packages are reproducible.
func (r release) normalize(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		mode := fs.FileMode(0o644)
		if entry.IsDir() || filepath.Base(filepath.Dir(path)) == "bin" {
			mode = 0o755
		}
		return errors.Join(os.Chmod(path, mode), os.Chtimes(path, r.date, r.date))
	})
}
