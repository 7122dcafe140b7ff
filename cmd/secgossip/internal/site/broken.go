package site

import (
	"fmt"
	"path"
	"slices"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/runner"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/limit/slots"
)

// An unchanged handler that was broken before causes only a note. Otherwise that handler would block each repair of
// its host, such as the removal of a stolen key from a file of signers.

// excuseBrokenHandlers adds a note for each such handler, and returns the other next handlers. degraded holds the
// agent's reasons by title. If mustTest is true, it also tests each unchanged handler.
func (c comparison) excuseBrokenHandlers(
	degraded map[string]string, mustTest bool, report *Report,
) (required []handler.Spec) {
	reasons := make([]string, len(c.next.handlers))
	slots.ForEach(slices.All(c.next.handlers), maxParallelTests, func(i int, spec handler.Spec) {
		reasons[i] = c.findExcuse(spec, degraded, mustTest)
	})
	for i, spec := range c.next.handlers {
		if reasons[i] != "" {
			report.Notes = append(report.Notes,
				fmt.Sprintf("%q is unchanged, and was already broken: %s", c.titleOf(spec), reasons[i]))
		} else {
			required = append(required, spec)
		}
	}
	return required
}

// maxParallelTests limits the handlers that are tested at once. Each test may wait for the same dead mount.
const maxParallelTests = 16

// findExcuse returns why an unchanged handler was broken before, or "".
func (c comparison) findExcuse(spec handler.Spec, degraded map[string]string, mustTest bool) string {
	former, isUnchanged := c.findUnchanged(spec)
	if !isUnchanged {
		return ""
	}
	if mustTest {
		if _, err := c.former.testHandlers(c.home, former); err != nil {
			return err.Error()
		}
		if _, err := c.next.testHandlers(c.home, spec); err != nil {
			return "" // the changes break the handler
		}
	}
	return degraded[link.TruncateText(c.titleOf(spec), link.MaxText)]
}

// findUnchanged returns the former handler that has the same settings and programs as a next handler.
func (c comparison) findUnchanged(spec handler.Spec) (_ handler.Spec, isFound bool) {
	for _, change := range c.changes {
		if path.Dir(change.Name) == folderHandlers && usesProgram(spec, path.Base(change.Name)) {
			return handler.Spec{}, false
		}
	}
	title := c.titleOf(spec)
	for _, former := range c.former.handlers {
		if c.titleOf(former) == title && c.former.formatHandler(former) == c.outOfView(c.next.formatHandler(spec)) {
			return former, true
		}
	}
	return handler.Spec{}, false
}

// formatHandler returns all settings that apply to a handler. It returns a text, so that outOfView reaches each path.
func (s setup) formatHandler(spec handler.Spec) string {
	return fmt.Sprintf("%#v %#v", spec, s.settings.HandlerDefaults)
}

// testHandlers returns an error unless an agent with only these handlers could run them.
func (s setup) testHandlers(home string, specs ...handler.Spec) (signerWarnings []error, _ error) {
	chosen := s.settings
	chosen.Handlers = specs
	return runner.Check(homedir.Home(home), chosen, nil)
}
