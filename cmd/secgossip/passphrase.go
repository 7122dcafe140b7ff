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
	"time"

	xterm "golang.org/x/term"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/keyring"
)

// maxPassphrase limits the size of a passphrase file in bytes. The limit allows the longest passphrase in
// UTF-16, plus blank lines.
const maxPassphrase = 4096

// passphrase reads a passphrase from a file, from stdin (file is "-") or from the terminal (file is ""). The
// result is raw text for keyring.PassphraseTextLocker. Flags and environment variables are not supported,
// because other processes can read them. If ctx ends, passphrase stops waiting and restores the terminal.
func (e *env) passphrase(ctx context.Context, file, prompt string) ([]byte, error) {
	if e.nodeObstacle != nil { // an encrypted key needs as much as the keys of a node
		return nil, e.nodeObstacle
	}
	switch file {
	case "-":
		return readUntilCanceled(ctx, func() ([]byte, error) { return readPassphrase(e.stdin) })
	case "":
		return e.askPassphrase(ctx, prompt)
	}
	f, err := openSecret("--passphrase-file", file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readUntilCanceled(ctx, func() ([]byte, error) { return readPassphrase(f) }) // f may be a pipe
}

// openSecret opens the secret file that a flag names. It refuses a file that other users can read.
func openSecret(flag, file string) (f *os.File, err error) {
	if pipe := openPipe(file); pipe != nil {
		return pipe, nil
	}
	if err = keyring.CheckSecretFile(file); err == nil {
		f, err = os.Open(file)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", session.ErrUsage, flag, err)
	}
	return f, nil
}

// openPipe opens an inherited pipe, such as the shell creates for <(COMMAND), and returns nil for any other
// file. Such a pipe needs no permission check, because other users cannot open it by name.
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

// readNewPassphrase reads a new passphrase. On a terminal, it asks twice and compares the answers.
func (e *env) readNewPassphrase(ctx context.Context, file, prompt string) ([]byte, error) {
	first, err := e.passphrase(ctx, file, prompt)
	if err != nil || file != "" {
		return first, err
	}
	second, err := e.askPassphrase(ctx, "Repeat the passphrase: ")
	if err != nil {
		return nil, err
	}
	defer clear(second)
	if !bytes.Equal(first, second) {
		clear(first)
		return nil, fmt.Errorf("%w: the two passphrases differ; nothing was made", session.ErrUsage)
	}
	return first, nil
}

func (e *env) askPassphrase(ctx context.Context, prompt string) ([]byte, error) {
	fd, ok := term.TerminalOf(e.stdin)
	if !ok {
		return nil, problem.New(fmt.Errorf("%w: no terminal to ask for the passphrase", session.ErrUsage),
			"use --passphrase-file FILE, or --passphrase-file - to read from stdin")
	}
	e.hasAskedSecret = true
	before, err := xterm.GetState(fd)
	if err != nil {
		return nil, err
	}
	fmt.Fprint(e.stderr, prompt)
	passphrase, err := readUntilCanceled(ctx, func() ([]byte, error) { return xterm.ReadPassword(fd) })
	fmt.Fprintln(e.stderr)
	if errors.Is(err, homedir.ErrInterrupted) {
		// Otherwise the terminal's echo would stay off after the command exits.
		err = errors.Join(err, xterm.Restore(fd, before))
	}
	return passphrase, err
}

// readUntilCanceled calls read and waits until it returns or ctx ends. If ctx ends first, the read continues until the
// process exits.
func readUntilCanceled[T any](ctx context.Context, read func() (T, error)) (T, error) {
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
		return none, homedir.ErrInterrupted
	}
}

// contextReader is a reader that fails when its context ends, even if a read from a pipe or terminal is blocked.
type contextReader struct {
	ctx context.Context
	io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	buffer := make([]byte, len(p)) // a blocked read may write to the buffer after Read returns
	n, err := readUntilCanceled(r.ctx, func() (int, error) { return r.Reader.Read(buffer) })
	return copy(p, buffer[:n]), err
}

// readPassphrase reads all of r into a single buffer, which the caller must wipe.
func readPassphrase(r io.Reader) ([]byte, error) {
	text := make([]byte, maxPassphrase+1)
	n, err := io.ReadFull(r, text)
	if err == nil {
		clear(text)
		return nil, fmt.Errorf("%w: the passphrase is longer than %d bytes", session.ErrUsage, maxPassphrase)
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		clear(text)
		return nil, err
	}
	return text[:n], nil
}

// pasteTime is how long to wait for the rest of a pasted text. It allows for a slow connection.
const pasteTime = 200 * time.Millisecond

// discardTypedInput discards unread terminal input if the command prompted for a secret. Otherwise the shell would
// run the rest of the secret as a command and store it in its history.
func (e *env) discardTypedInput() {
	if fd, ok := term.TerminalOf(e.stdin); ok && e.hasAskedSecret {
		time.Sleep(pasteTime)
		term.DiscardInput(fd)
		e.hasAskedSecret = false
	}
}
