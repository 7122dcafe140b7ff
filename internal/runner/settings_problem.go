package runner

import (
	"fmt"
	"strings"

	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/settings"
)

// settingsProblem describes a mistake in the settings files for `secgossip status`. Without a mistake, it
// describes why the latest reload has refused the settings. It returns "" if there is neither.
func (r *Runner) settingsProblem() string {
	var text string
	if r.host.CheckSettings != nil {
		if err := r.host.CheckSettings(); err != nil {
			text = "the agent would not start again with its settings: " + summarizeMistakes(err)
		}
	}
	if refusal := r.refusedSettings.Load(); text == "" && refusal != nil {
		text = "the last reload has refused the settings: " + summarizeMistakes(*refusal)
	}
	return link.TruncateText(text, link.MaxText)
}

// summarizeMistakes returns the first line of err and the number of further lines. It omits the values of
// settings, because they may be secret and other hosts receive the text.
func summarizeMistakes(err error) string {
	first, _, _ := strings.Cut(err.Error(), "\n")
	first = settings.StripValueFromError(first)
	if more := strings.Count(err.Error(), "\n"); more > 0 {
		first += fmt.Sprintf(" (and %d more)", more)
	}
	return first
}
