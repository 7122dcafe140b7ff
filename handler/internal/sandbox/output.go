package sandbox

import (
	"fmt"

	"github.com/secgossip/secgossip/handler/internal/capture"
)

// Output holds the text that a program wrote to one stream.
type Output = capture.Output

// Excerpt returns the quoted LastBytes of o, for an error message.
func Excerpt(o Output) string { return fmt.Sprintf("%q", LastBytes(o)) }

// LastBytes returns up to the last 256 bytes of o.Tail, or of o.Head if there is no tail. The caller must quote them
// for a log, because the program and possibly the network control their content (threat C13).
func LastBytes(o Output) string {
	const most = 256
	end := o.Tail
	if len(end) == 0 {
		end = o.Head
	}
	return string(end[max(0, len(end)-most):])
}
