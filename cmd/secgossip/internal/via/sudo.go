package via

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/prompt"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/pattern"
	"github.com/secgossip/secgossip/internal/problem"
)

// sudoPrompt is the text that sudo prints on standard error before it reads a password. sudo replaces %p with the user.
const sudoPrompt = "[secgossip sudo %p]"

// sudoPromptPattern captures only one word, so that a host cannot word the question. It does not match sudoPrompt
// itself, because ssh or a shell may print the remote command.
var sudoPromptPattern = pattern.New(`\[secgossip sudo ([^ %\]]{0,64})[^%\]]*\]`)

// maxSudoAnswers is sudo's default number of tries. The host counts a prompt without an answer as a failed login.
const maxSudoAnswers = 3

// sudoDialog is the standard error of ssh. It prints the host's messages, and answers the prompt of sudo. It sends the
// password only after that prompt, so that no other program reads the password.
type sudoDialog struct {
	ctx      context.Context
	host     *Host
	name     string // of the host, for the question
	prompter *prompt.Prompter

	isOver      atomic.Bool // set after the greeting, when sudo has finished
	questionMu  sync.Mutex  // held while the user is asked for a password
	answerCount int
	err         error // why the dialog has ended ssh; read it after Close
}

func (d *sudoDialog) Write(text []byte) (int, error) {
	output := d.host.output
	match := sudoPromptPattern().FindSubmatchIndex(text)
	d.questionMu.Lock()
	defer d.questionMu.Unlock()
	switch {
	case d.err != nil:
		return len(text), nil
	case match == nil || d.isOver.Load():
		return output.Write(text)
	}
	if _, err := output.Write(text[:match[0]]); err != nil {
		return 0, err
	}
	output.finishLine(true)
	if d.err = d.sendPassword(term.SafeText(string(text[match[2]:match[3]]))); d.err != nil {
		d.host.endSSH()
	}
	return len(text), nil
}

// finish ends the dialog after the greeting. It waits for the answer to an open question, which would otherwise read
// the input for the next prompt.
func (d *sudoDialog) finish() {
	d.isOver.Store(true)
	d.questionMu.Lock()
	defer d.questionMu.Unlock()
	d.host.output.finishLine(false)
}

// sendPassword asks for the password of a user, and sends it. It returns an error after maxSudoAnswers calls.
func (d *sudoDialog) sendPassword(user string) error {
	if d.answerCount == maxSudoAnswers {
		return problem.New(fmt.Errorf("sudo on %s rejected the password for %s", d.name, user),
			"nothing was changed on {}; run the command again", d.name)
	}
	if d.host.isParallel {
		return problem.New(fmt.Errorf("sudo on %s requires a password for %s", d.name, user),
			"nothing was changed on {}; omit --parallel, or allow sudo without a password", d.name)
	}
	terminal, isTerminal := term.TerminalOf(d.prompter.Stdin)
	if !isTerminal {
		return problem.New(
			fmt.Errorf("sudo on %s requires a password for %s, but standard input is not a terminal", d.name, user),
			"nothing was changed on {}; run the command in a terminal. "+
				"In a script, log in as root or use passwordless sudo", d.name)
	}
	d.answerCount++
	// Threat K31: earlier input may be the passphrase of the root key, and the host chooses when this prompt appears.
	term.DiscardInput(terminal)
	password, err := d.prompter.ReadPassword(d.ctx, fmt.Sprintf("[sudo] password for %s on %s: ", user, d.name))
	if err != nil {
		return fmt.Errorf("cannot read the sudo password for %s: %w", d.name, err)
	}
	defer clear(password)
	if d.isOver.Load() { // sudo has accepted another proof meanwhile, so its command would read the password
		return nil
	}
	// After a failed write, the exit code of ssh explains the failure.
	_, _ = d.host.input.Write(password)
	_, _ = io.WriteString(d.host.input, "\n")
	return nil
}
