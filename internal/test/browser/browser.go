// Package browser drives a headless Chromium through the DevTools protocol on a pipe.
//
// The methods of a Browser return no errors. After the first error they do nothing, and Close returns that error.
package browser

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"
)

// ErrNotInstalled is returned if this host has no Chromium.
var ErrNotInstalled = errors.New("there is no chromium: apt-get install chromium")

// patience limits each command and each wait. It is ample for an overloaded machine.
const patience = 2 * time.Minute

// Browser is a running Chromium with one tab.
type Browser struct {
	cmd               *exec.Cmd
	commands, answers *os.File
	reader            *bufio.Reader
	session           string
	number            int // of the latest command
	err               error
}

// params holds the parameters of a command.
type params map[string]any

// Open starts Chromium with its files in the folder profile.
func Open(profile string) (*Browser, error) {
	program, err := exec.LookPath("chromium")
	if err != nil {
		return nil, ErrNotInstalled
	}
	b := &Browser{cmd: exec.Command(program, "--headless", "--remote-debugging-pipe", "--user-data-dir="+profile,
		"--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--hide-scrollbars",
		"--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--disable-lcd-text",
		"--font-render-hinting=none")}
	if os.Geteuid() == 0 {
		b.cmd.Args = append(b.cmd.Args, "--no-sandbox") // Chromium does not start as root without this flag
	}
	// Child processes inherit this pipe, so that Close also waits for their last writes to the profile.
	b.cmd.Stderr, b.cmd.WaitDelay = io.Discard, 10*time.Second
	var input, output *os.File
	if input, b.commands, err = os.Pipe(); err != nil {
		return nil, err
	}
	defer input.Close()
	if b.answers, output, err = os.Pipe(); err != nil {
		return nil, errors.Join(err, b.commands.Close())
	}
	b.reader, b.cmd.ExtraFiles = bufio.NewReader(b.answers), []*os.File{input, output} // file descriptors 3 and 4
	if err := errors.Join(b.cmd.Start(), output.Close()); err != nil {
		return nil, errors.Join(err, b.commands.Close(), b.answers.Close())
	}
	var tab struct{ TargetID, SessionID string }
	b.call("Target.createTarget", params{"url": "about:blank"}, &tab)
	b.call("Target.attachToTarget", params{"targetId": tab.TargetID, "flatten": true}, &tab)
	b.session = tab.SessionID
	return b, nil
}

// Close ends Chromium, and returns the first error of all methods.
func (b *Browser) Close() error {
	first := b.err
	b.session, b.err = "", nil
	b.call("Browser.close", nil, nil) // Chromium may exit before it answers
	stuck := time.AfterFunc(patience, func() { _ = b.cmd.Process.Kill() })
	defer stuck.Stop()
	_ = b.cmd.Wait() // Chromium may exit with a signal
	return errors.Join(first, b.commands.Close(), b.answers.Close())
}

// Err returns the first error of all methods so far.
func (b *Browser) Err() error { return b.err }

// call sends a command, and decodes its result into result unless that is nil.
func (b *Browser) call(method string, with params, result any) {
	if b.err == nil {
		if err := b.exchange(method, with, result); err != nil {
			b.err = fmt.Errorf("%s: %w", method, err)
		}
	}
}

func (b *Browser) exchange(method string, with params, result any) error {
	b.number++
	raw, err := json.Marshal(struct {
		ID      int    `json:"id"`
		Method  string `json:"method"`
		Params  params `json:"params,omitempty"`
		Session string `json:"sessionId,omitempty"`
	}{b.number, method, with, b.session})
	if err = errors.Join(err, b.answers.SetReadDeadline(time.Now().Add(patience))); err != nil {
		return err
	}
	if _, err := b.commands.Write(append(raw, 0)); err != nil {
		return err
	}
	var answer struct {
		ID            int
		Result, Error json.RawMessage
	}
	for answer.ID != b.number { // skips DevTools events
		raw, err := b.reader.ReadBytes(0)
		if err != nil {
			return err
		}
		if err := json.Unmarshal(bytes.TrimSuffix(raw, []byte{0}), &answer); err != nil {
			return err
		}
	}
	if answer.Error != nil {
		return refusal(answer.Error)
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(answer.Result, result)
}

// refusal is an error that Chromium has returned for a command.
type refusal string

func (r refusal) Error() string { return string(r) }
