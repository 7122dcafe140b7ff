// Package prompt reads passphrases and other secrets from a terminal, from stdin or from a file.
package prompt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	xterm "golang.org/x/term"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/keyring"
)

// MaxSecretSize limits the size of a passphrase file in bytes. The limit allows the longest passphrase in
// UTF-16, plus blank lines.
const MaxSecretSize = 4096

// A Prompter reads the secrets of one command.
type Prompter struct {
	Stdin    io.Reader
	Stderr   io.Writer
	Warn     func(text string, args ...any)
	Obstacle error // why this process cannot open an encrypted key; nil if it can

	hasAskedSecret bool // see DiscardTypedInput
}

// AskForSecret prints a question whose answer is secret.
func (p *Prompter) AskForSecret(question string) {
	p.hasAskedSecret = true
	fmt.Fprint(p.Stderr, question)
}

// ReadPassphrase reads a passphrase from a file, from stdin (file is "-") or from the terminal (file is ""). The
// result is raw text for keyring.PassphraseTextLocker. Flags and environment variables are not supported,
// because other processes can read them. If ctx ends, ReadPassphrase stops waiting and restores the terminal.
func (p *Prompter) ReadPassphrase(ctx context.Context, file, question string) ([]byte, error) {
	if p.Obstacle != nil {
		return nil, p.Obstacle
	}
	switch file {
	case "-":
		return ReadUntilCanceled(ctx, func() ([]byte, error) { return readSecret(p.Stdin) })
	case "":
		return p.ReadPassword(ctx, question)
	}
	f, err := OpenSecret("--passphrase-file", file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadUntilCanceled(ctx, func() ([]byte, error) { return readSecret(f) }) // f may be a pipe
}

// OpenSecret opens the secret file that a flag names. It refuses a file that other users can read.
func OpenSecret(flag, file string) (f *os.File, err error) {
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
	if folder := filepath.Dir(file); folder != "/dev/fd" && folder != "/proc/self/fd" && file != "/dev/stdin" {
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
func (p *Prompter) readNewPassphrase(ctx context.Context, file, question string) ([]byte, error) {
	question = fmt.Sprintf("%s (at least %d characters): ", strings.TrimSuffix(question, ": "), keyring.MinPassphrase)
	first, err := p.ReadPassphrase(ctx, file, question)
	if err != nil || file != "" {
		return first, err
	}
	second, err := p.ReadPassword(ctx, "Confirm the passphrase: ")
	if err != nil {
		return nil, err
	}
	defer clear(second)
	if !bytes.Equal(first, second) {
		clear(first)
		return nil, fmt.Errorf("%w: the passphrases do not match; nothing was created", session.ErrUsage)
	}
	return first, nil
}

// CheckCanAsk returns the error of ReadPassphrase if it could not ask on a terminal.
func (p *Prompter) CheckCanAsk() error {
	if p.Obstacle != nil {
		return p.Obstacle
	}
	if _, ok := term.TerminalOf(p.Stdin); !ok {
		return newNoTerminalError()
	}
	return nil
}

func newNoTerminalError() error {
	return problem.New(fmt.Errorf("%w: cannot prompt for the passphrase without a terminal", session.ErrUsage),
		"use --passphrase-file FILE, or --passphrase-file - to read from stdin")
}

// ReadPassword asks a question on the terminal, and reads the answer without echo.
func (p *Prompter) ReadPassword(ctx context.Context, question string) ([]byte, error) {
	fd, ok := term.TerminalOf(p.Stdin)
	if !ok {
		return nil, newNoTerminalError()
	}
	before, err := xterm.GetState(fd)
	if err != nil {
		return nil, err
	}
	p.AskForSecret(question)
	passphrase, err := ReadUntilCanceled(ctx, func() ([]byte, error) { return xterm.ReadPassword(fd) })
	fmt.Fprintln(p.Stderr)
	if errors.Is(err, homedir.ErrInterrupted) {
		// Otherwise the terminal's echo would stay off after the command exits.
		err = errors.Join(err, xterm.Restore(fd, before))
	}
	return passphrase, err
}

// readSecret reads all of r into a single buffer, which the caller must wipe.
func readSecret(r io.Reader) ([]byte, error) {
	text := make([]byte, MaxSecretSize+1)
	n, err := io.ReadFull(r, text)
	if err == nil {
		clear(text)
		return nil, fmt.Errorf("%w: the passphrase is longer than %d bytes", session.ErrUsage, MaxSecretSize)
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		clear(text)
		return nil, err
	}
	return text[:n], nil
}

// pasteTime is how long to wait for the rest of a pasted text. It allows for a slow connection.
const pasteTime = 200 * time.Millisecond

// DiscardTypedInput discards unread terminal input if the command prompted for a secret. Otherwise the shell would
// run the rest of the secret as a command and store it in its history.
func (p *Prompter) DiscardTypedInput() {
	if fd, ok := term.TerminalOf(p.Stdin); ok && p.hasAskedSecret {
		time.Sleep(pasteTime)
		term.DiscardInput(fd)
		p.hasAskedSecret = false
	}
}
