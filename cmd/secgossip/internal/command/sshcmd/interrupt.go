package sshcmd

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/site"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/problem"
)

// changeLog records the hosts that `apply` has changed, for the error after a signal.
type changeLog struct {
	mu             sync.Mutex
	changedHosts   []string
	uncertainHosts []string // have received the files, but have sent no report
}

// recordResult stores the results of applyOnHost.
func (l *changeLog) recordResult(host site.Host, report site.Report, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case errors.Is(err, via.ErrOrderSent):
		l.uncertainHosts = append(l.uncertainHosts, host.Label())
	case err == nil && hasChanges(report):
		l.changedHosts = append(l.changedHosts, host.Label())
	}
}

// explainInterruption returns the error of an interrupted command. It keeps visitErr if that has another cause. All
// visits must have finished.
func (l *changeLog) explainInterruption(visitErr error) error {
	var facts []string
	names := term.JoinHostLists(l.changedHosts, l.uncertainHosts)
	if len(l.changedHosts) > 0 {
		facts = append(facts, "changed: "+names[0])
	}
	if len(l.uncertainHosts) > 0 {
		facts = append(facts, "may have changed: "+names[1])
	}
	err := fmt.Errorf("%w; no host was changed", via.ErrInterrupted)
	if len(facts) > 0 {
		err = problem.New(fmt.Errorf("%w; %s", via.ErrInterrupted, strings.Join(facts, "; ")),
			"these changes were not undone. To continue, run the command again")
	}
	if errors.Is(visitErr, via.ErrInterrupted) {
		return err
	}
	return errors.Join(visitErr, err)
}

func hasChanges(r site.Report) bool { return len(r.New)+len(r.Changed)+len(r.Removed) > 0 }
