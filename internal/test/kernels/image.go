package main

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"time"
)

// Paths of the project's programs in the virtual machine. The kernel starts initPath.
const (
	initPath     = "/init"
	binary       = "/usr/bin/secgossip"
	demo         = "/usr/bin/demo"
	sandboxTests = "/usr/bin/sandbox.test"
	networkTests = "/usr/bin/network.test"
)

// guestPrograms lists the programs for the virtual machine, with the arguments of `go` that build them.
var guestPrograms = []struct{ path, build string }{
	{initPath, "build ./internal/test/kernels"},
	{binary, "build ./cmd/secgossip"},
	{demo, "build ./internal/test/demo"},
	{sandboxTests, "test -c ./handler/internal/sandbox"},
	{networkTests, "test -c ./internal/agent/netprocess"},
}

const buildTime = 10 * time.Minute

// build builds guestPrograms into dir.
func build(ctx context.Context, dir string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, buildTime, fmt.Errorf("not done after %s", buildTime))
	defer cancel()
	for _, program := range guestPrograms {
		words := strings.Fields(program.build)
		last := len(words) - 1
		args := append(words[:last:last], "-trimpath", "-ldflags=-s -w", "-o", filepath.Join(dir, path.Base(program.path)), words[last])
		cmd := exec.CommandContext(ctx, "go", args...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux", "GOARCH=amd64")
		if _, err := captureOutput(ctx, cmd); err != nil {
			return err
		}
	}
	return nil
}

// writeImage writes the initramfs of the virtual machine. It contains the given Debian packages and the
// programs in dir.
func writeImage(ctx context.Context, file string, debs []string, dir string) error {
	out, err := os.Create(file)
	if err != nil {
		return err
	}
	defer out.Close()
	buffer := bufio.NewWriter(out)
	image := &cpio{output: buffer}
	// Use the merged /usr layout of current Debian releases.
	err = image.add(tar.Header{Typeflag: tar.TypeDir, Name: "usr", Mode: 0o755}, nil)
	for _, name := range mergedFolders {
		err = errors.Join(err, image.add(tar.Header{Typeflag: tar.TypeDir, Name: "usr/" + name, Mode: 0o755}, nil))
		err = errors.Join(err, addText(image, tar.TypeSymlink, name, "usr/"+name))
	}
	for name, mode := range folders {
		err = errors.Join(err, image.add(tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: mode}, nil))
	}
	err = errors.Join(err,
		addText(image, tar.TypeSymlink, "usr/bin/sh", "dash"),
		addText(image, tar.TypeReg, "etc/hosts", "127.0.0.1 localhost\n"),
	)
	for _, deb := range debs {
		err = errors.Join(err, eachFile(ctx, deb, func(h *tar.Header, content io.Reader) error { return addPackaged(image, h, content) }))
	}
	for _, program := range guestPrograms {
		err = errors.Join(err, addProgram(image, program.path, filepath.Join(dir, path.Base(program.path))))
	}
	return errors.Join(err, image.end(), buffer.Flush(), out.Close())
}

// mergedFolders lists the top-level folders that are symbolic links into /usr.
var mergedFolders = []string{"bin", "sbin", "lib", "lib64"}

// folders holds the standard directories, with their modes, that the packages may not create.
var folders = map[string]int64{
	"dev": 0o755, "etc": 0o755, "mnt": 0o755, "proc": 0o755, "root": 0o700, "run": 0o755, "sys": 0o755, "tmp": 0o1777, "var": 0o755,
}

// accounts maps the account files of base-passwd to the paths at which its installation would create them.
var accounts = map[string]string{
	"usr/share/base-passwd/passwd.master": "etc/passwd",
	"usr/share/base-passwd/group.master":  "etc/group",
}

// addPackaged adds a file of a package to the image. It skips documentation and translations.
func addPackaged(image *cpio, h *tar.Header, content io.Reader) error {
	h.Name = strings.Trim(path.Clean(h.Name), "/")
	for _, name := range mergedFolders {
		if h.Name == name {
			return nil
		}
		if strings.HasPrefix(h.Name, name+"/") {
			h.Name = "usr/" + h.Name
		}
	}
	for _, unneeded := range []string{"usr/share/doc/", "usr/share/man/", "usr/share/locale/", "usr/share/info/"} {
		if strings.HasPrefix(h.Name, unneeded) {
			return nil
		}
	}
	if name, ok := accounts[h.Name]; ok {
		h.Name = name
	}
	switch h.Typeflag {
	case tar.TypeLink: // a hard link within the package
		return addText(image, tar.TypeSymlink, h.Name, "/"+strings.TrimPrefix(path.Clean(h.Linkname), "/"))
	case tar.TypeSymlink:
		return addText(image, tar.TypeSymlink, h.Name, h.Linkname)
	}
	return image.add(*h, content)
}

func addText(image *cpio, kind byte, name, text string) error {
	return image.add(tar.Header{Typeflag: kind, Name: name, Mode: 0o644, Size: int64(len(text))}, strings.NewReader(text))
}

func addProgram(image *cpio, name, from string) error {
	file, err := os.Open(from)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return image.add(tar.Header{Typeflag: tar.TypeReg, Name: strings.TrimPrefix(name, "/"), Mode: 0o755, Size: info.Size()}, file)
}

// extractKernel writes the kernel of a package to a file.
func extractKernel(ctx context.Context, file, deb string) error {
	return eachFile(ctx, deb, func(h *tar.Header, content io.Reader) error {
		if !strings.HasPrefix(path.Clean(h.Name), "boot/vmlinuz-") {
			return nil
		}
		out, err := os.Create(file)
		if err != nil {
			return err
		}
		_, err = io.Copy(out, content)
		return errors.Join(err, out.Close())
	})
}

// eachFile calls use for every file of a package.
func eachFile(ctx context.Context, deb string, use func(*tar.Header, io.Reader) error) (err error) {
	ctx, cancel := context.WithCancel(ctx) // stops dpkg-deb if its output is not read to the end
	defer cancel()
	cmd := exec.CommandContext(ctx, "dpkg-deb", "--fsys-tarfile", deb)
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	defer func() {
		cancel()
		if ended := cmd.Wait(); err == nil && ended != nil && !errors.Is(ended, context.Canceled) {
			err = ended
		}
	}()
	for files := tar.NewReader(out); ; {
		h, err := files.Next()
		if err == io.EOF {
			// Padding may follow.
			_, err = io.Copy(io.Discard, out)
			return err
		}
		if err != nil {
			return fmt.Errorf("%s: %w", deb, err)
		}
		if err := use(h, files); err != nil {
			return fmt.Errorf("%s: %w", deb, err)
		}
	}
}
