package term

import (
	"fmt"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/shell"
)

func DetailSuffix(text string) string {
	if text == "" {
		return ""
	}
	return " (" + SafeText(text) + ")"
}

// FormatRemaining returns the time until an expiry in days, hours or minutes.
func FormatRemaining(left time.Duration) string {
	text := "ended"
	switch {
	case left >= 48*time.Hour:
		text = fmt.Sprintf("%d days", left/(24*time.Hour))
	case left >= 2*time.Hour:
		text = fmt.Sprintf("%d hours", left/time.Hour)
	case left > 0:
		text = fmt.Sprintf("%d minutes", left/time.Minute)
	}
	return text
}

// QuoteName returns a name from another host as one argument of a printed command. An invalid name that looks like a
// flag gets a leading space.
func QuoteName(name string) string {
	if strings.HasPrefix(name, "-") {
		name = " " + name
	}
	return shell.Quote(SafeText(name))
}
