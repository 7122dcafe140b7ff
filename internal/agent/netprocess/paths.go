package netprocess

import (
	"io"
	"strings"

	"github.com/secgossip/secgossip/internal/agent/link"
)

// pathRewriter replaces the /proc/self/fd paths of the home and the state directory with their real paths, in
// messages for the operator. The zero value replaces nothing.
type pathRewriter struct{ replacer *strings.Replacer }

func (r pathRewriter) rewrite(text string) string {
	if r.replacer == nil {
		return text
	}
	return r.replacer.Replace(text)
}

// convertErrorForRunner converts err for the runner, with paths rewritten. It returns nil for nil.
func (r pathRewriter) convertErrorForRunner(err error) *link.Error {
	e := link.NewError(err)
	if e != nil {
		e.Text, e.Hint = link.TruncateText(r.rewrite(e.Text), link.MaxText),
			link.TruncateText(r.rewrite(e.Hint), link.MaxText)
	}
	return e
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
