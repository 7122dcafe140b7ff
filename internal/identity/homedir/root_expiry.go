package homedir

import (
	"fmt"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

// CheckRootExpiry returns an error if all root certificates of the home have expired. No command can then renew or
// replace anything. It leaves an unreadable home to the caller's next step.
func (h Home) CheckRootExpiry() error {
	trust, err := h.loadTrust()
	if err != nil {
		return nil
	}
	for _, authority := range trust.Authorities() {
		if authority.Class == "root" && time.Now().Before(authority.NotAfter) {
			return nil
		}
	}
	return problem.New(fmt.Errorf("the root key of %s has %w", h, pki.ErrExpired),
		problem.CheckDateFirst+"{}", problem.RootExpired.Fix)
}

// HintAfterExpiry returns the hint for an expired certificate. That is renewal, unless the root key has expired too.
func (h Home) HintAfterExpiry(renewal problem.Fix) problem.Fix {
	switch {
	case h.CheckRootExpiry() == nil:
		return problem.Do(problem.CheckDateFirst+"{}", renewal)
	case h.HasRoot():
		return problem.Do(problem.CheckDateFirst+"{}", problem.RootExpired.Fix)
	}
	return problem.Do(problem.CheckDateFirst+"{}. If the root key was replaced in time, do this instead: {}",
		problem.RootExpired.Fix, renewal)
}
