package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
)

// layOut writes the files of a package to dir, at their paths relative to /usr or /usr/local.
func (r release) layOut(dir, program string, parts *programInfo) error {
	file := func(path ...string) func() ([]byte, error) {
		return func() ([]byte, error) { return os.ReadFile(filepath.Join(path...)) }
	}
	printed := func(args ...string) func() ([]byte, error) { return exec.Command(r.runs, args...).Output }
	for place, content := range map[string]func() ([]byte, error){
		"bin/secgossip":                                  file(program),
		"bin/secgossip-shim":                             file(program + "-shim"),
		"lib/systemd/system/secgossip.service":           file(r.source, "packaging/secgossip.service"),
		"share/bash-completion/completions/secgossip":    printed("completion", "bash"),
		"share/fish/vendor_completions.d/secgossip.fish": printed("completion", "fish"),
		"share/zsh/site-functions/_secgossip":            printed("completion", "zsh"),
		"share/zsh/vendor-completions/_secgossip":        printed("completion", "zsh"), // Debian's location
		"share/doc/secgossip/alerts.yml":                 file(r.source, "packaging/monitoring/alerts.yml"),
		"share/doc/secgossip/dashboard.json":             file(r.source, "packaging/monitoring/dashboard.json"),
		"share/doc/secgossip/copyright":                  parts.licences,
		"share/doc/secgossip/sbom.cdx.json":              func() ([]byte, error) { return parts.listParts(r.version) },
	} {
		text, err := content()
		if err != nil {
			return fmt.Errorf("%s: %w", place, err)
		}
		path := filepath.Join(dir, place)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, text, 0o644)); err != nil {
			return err
		}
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
