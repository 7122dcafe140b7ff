package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/term"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/keyring"
)

// maxPassphrase bounds the text that is read as one, in bytes: the longest there is, in
// UTF-16, with blank lines.
const maxPassphrase = 4096

// passphrase reads the passphrase of the root's key from a file, stdin or the
// terminal, as text for keyring.PassphraseTextLocker. Never from a flag or the environment: both are there for others to
// read. It stops waiting when ctx ends, and leaves the terminal as it was.
func (e *env) passphrase(ctx context.Context, file, prompt string) ([]byte, error) {
	switch file {
	case "-":
		return waitFor(ctx, func() ([]byte, error) { return readPassphrase(e.stdin) })
	case "":
		return e.askPassphrase(ctx, prompt)
	}
	f, err := openSecret("--passphrase-file", file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return waitFor(ctx, func() ([]byte, error) { return readPassphrase(f) }) // f may be a pipe
}

// openSecret opens a file that a flag names, and that nobody else may read.
func openSecret(flag, file string) (f *os.File, err error) {
	if pipe := openPipe(file); pipe != nil {
		return pipe, nil
	}
	if err = keyring.CheckSecretFile(file); err == nil {
		f, err = os.Open(file)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", errUsage, flag, err)
	}
	return f, nil
}

// openPipe opens a pipe that this process was started with, as shells name it for <(COMMAND).
// It has no name that others could open it by. The result is nil for everything else.
func openPipe(file string) *os.File {
	if folder := filepath.Dir(file); folder != "/dev/fd" && folder != "/proc/self/fd" {
		return nil
	}
	f, err := os.Open(file)
	if err != nil {
		return nil
	}
	if info, err := f.Stat(); err != nil || info.Mode()&fs.ModeNamedPipe == 0 {
		f.Close()
		return nil
	}
	return f
}

// newPassphrase is passphrase for a new key: at the terminal it is typed twice.
func (e *env) newPassphrase(ctx context.Context, file, prompt string) ([]byte, error) {
	first, err := e.passphrase(ctx, file, prompt)
	if err != nil || file != "" {
		return first, err
	}
	second, err := e.askPassphrase(ctx, "The same once more: ")
	if err != nil {
		return nil, err
	}
	defer clear(second)
	if !bytes.Equal(first, second) {
		clear(first)
		return nil, fmt.Errorf("%w: the two passphrases differ; nothing was made", errUsage)
	}
	return first, nil
}

func (e *env) askPassphrase(ctx context.Context, prompt string) ([]byte, error) {
	fd, ok := e.inputTerminal()
	if !ok {
		return nil, &home.Problem{
			Err:  fmt.Errorf("%w: no terminal to ask for the passphrase", errUsage),
			Next: "name a file by --passphrase-file, or - to read it from stdin",
		}
	}
	e.hasAskedSecret = true
	before, err := term.GetState(fd)
	if err != nil {
		return nil, err
	}
	fmt.Fprint(e.stderr, prompt)
	passphrase, err := waitFor(ctx, func() ([]byte, error) { return term.ReadPassword(fd) })
	fmt.Fprintln(e.stderr)
	if errors.Is(err, home.ErrInterrupted) {
		// Otherwise the shell would go on without showing what is typed.
		err = errors.Join(err, term.Restore(fd, before))
	}
	return passphrase, err
}

// waitFor waits for a read to end, or for ctx. In the second case the read goes
// on; it ends with the process, which is about to.
func waitFor[T any](ctx context.Context, read func() (T, error)) (T, error) {
	type result struct {
		content T
		err     error
	}
	done := make(chan result, 1)
	go func() {
		content, err := read()
		done <- result{content, err}
	}()
	select {
	case r := <-done:
		return r.content, r.err
	case <-ctx.Done():
		var none T
		return none, home.ErrInterrupted
	}
}

// contextReader is a reader that fails when its context ends, even if a read from a pipe or terminal is blocked.
type contextReader struct {
	ctx context.Context
	io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	buffer := make([]byte, len(p)) // a blocked read keeps it
	n, err := waitFor(r.ctx, func() (int, error) { return r.Reader.Read(buffer) })
	return copy(p, buffer[:n]), err
}

// readPassphrase reads all of r into one piece of memory, which the caller wipes.
func readPassphrase(r io.Reader) ([]byte, error) {
	text := make([]byte, maxPassphrase+1)
	n, err := io.ReadFull(r, text)
	if err == nil {
		clear(text)
		return nil, fmt.Errorf("%w: the passphrase is longer than %d bytes", errUsage, maxPassphrase)
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		clear(text)
		return nil, err
	}
	return text[:n], nil
}
