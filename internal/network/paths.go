package network

import (
	"errors"
	"io"
	"strings"

	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/shell"
)

// pathRewriter replaces the /proc/self/fd paths of the home and the state directory with their real paths, in
// messages for the operator. The zero value replaces nothing.
type pathRewriter struct{ replacer *strings.Replacer }

func (w pathRewriter) rewrite(text string) string {
	if w.replacer == nil {
		return text
	}
	return w.replacer.Replace(text)
}

// textWithHint returns the message and the hint of err, with paths rewritten and the length limited for the
// link.
func (w pathRewriter) textWithHint(err error) (problem, next string) {
	say := func(text string) string { return link.Text(w.rewrite(text), link.MaxText) }
	return say(err.Error()), say(shell.StepOf(err))
}

// finalMessage returns the last message to the runner, which reports the error that stopped the agent, if
// any.
func (w pathRewriter) finalMessage(err error) *link.ExitStatus {
	if err == nil {
		return new(link.ExitStatus)
	}
	f := &link.ExitStatus{Setup: errors.Is(err, link.ErrSetup)}
	f.Problem, f.Hint = w.textWithHint(err)
	return f
}

// rewritingWriter is an io.Writer that rewrites paths in the log. [service.RewritePaths] does the same for
// RPC responses.
type rewritingWriter struct {
	output io.Writer
	paths  pathRewriter
}

func (r *rewritingWriter) Write(b []byte) (int, error) {
	// Use a single Write, because the underlying writer expects whole lines.
	if _, err := r.output.Write([]byte(r.paths.rewrite(string(b)))); err != nil {
		return 0, err
	}
	return len(b), nil
}
