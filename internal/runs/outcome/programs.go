package outcome

import (
	"strconv"
	"strings"
)

// minBuiltinQueryVersion is the first minor version of the gossip protocol in which a node in a Go program answers
// built-in queries itself. Earlier libraries pass these queries to the program, which ignores or misreads them.
const minBuiltinQueryVersion = 9

// MayBeOlderProgram reports whether a member may be a Go program whose library answers no built-in query. protocol and
// release are the versions of the member. An agent advertises its release, and a program usually does not.
//
// Callers also require that the member has left two queries without a valid answer, and has acknowledged the second.
// So an agent that is down or briefly busy does not count as such a program.
func MayBeOlderProgram(protocol, release string) bool {
	minor, err := strconv.Atoi(strings.TrimPrefix(protocol, "1."))
	return err == nil && minor < minBuiltinQueryVersion && release == ""
}
