package network

import (
	"errors"
	"io"
	"strings"

	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/shell"
)

// pathRewriter replaces the paths by which this process knows its folders by those of the operator, in
// all that it says. The zero value replaces nothing.
type pathRewriter struct{ replacer *strings.Replacer }

func (w pathRewriter) rewrite(text string) string {
	if w.replacer == nil {
		return text
	}
	return w.replacer.Replace(text)
}

// textWithHint returns the text of an error and its next step.
func (w pathRewriter) textWithHint(err error) (problem, next string) {
	say := func(text string) string { return link.Text(w.rewrite(text), link.MaxText) }
	return say(err.Error()), say(shell.StepOf(err))
}

// finalMessage returns the message that says how the agent ended.
func (w pathRewriter) finalMessage(err error) *link.ExitStatus {
	if err == nil {
		return new(link.ExitStatus)
	}
	f := &link.ExitStatus{Setup: errors.Is(err, link.ErrSetup)}
	f.Problem, f.Hint = w.textWithHint(err)
	return f
}

// rewritingWriter does it for the log. Clients see it through [service.Say].
type rewritingWriter struct {
	to    io.Writer
	paths pathRewriter
}

func (r *rewritingWriter) Write(b []byte) (int, error) {
	// In one write: the next writer expects whole lines.
	if _, err := r.to.Write([]byte(r.paths.rewrite(string(b)))); err != nil {
		return 0, err
	}
	return len(b), nil
}
