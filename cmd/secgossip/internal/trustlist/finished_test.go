package trustlist

import (
	"errors"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
)

func TestFinishedEmergencyKeepsItsErrorButAdvisesNoRepetition(t *testing.T) {
	remote := &Remote{Laptop: via.Laptop{Host: new(via.Host)}}
	unconfirmed := remote.newUnconfirmedError(nil)
	for err, isAdvised := range map[error]bool{unconfirmed: true, replaceRepetition(unconfirmed): false} {
		hint := session.HintOf(err).String()
		if !errors.Is(err, session.ErrNotReached) || strings.Contains(hint, "run the command again") != isAdvised {
			t.Errorf("got %v with the hint %q, want hosts not reached, and a repetition: %t", err, hint, isAdvised)
		}
	}
}
