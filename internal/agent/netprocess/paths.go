package netprocess

import (
	"errors"
	"strings"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/problem"
)

// pathRewriter replaces the /proc/self/fd paths of the home and the state directory with their real paths, in
// messages for the operator. The zero value replaces nothing. [service.RewritePaths] does the same for RPC
// responses.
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
		rewritten := link.NewError(problem.New(errors.New(r.rewrite(e.Text)), "{}", e.Fix.Map(r.rewrite)))
		e.Text, e.Fix = rewritten.Text, rewritten.Fix // within the limits again
	}
	return e
}
