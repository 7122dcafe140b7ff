package term

import (
	"fmt"
	"time"
)

// DetailSuffix returns a space and the escaped text in parentheses, or "" if text is empty.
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
