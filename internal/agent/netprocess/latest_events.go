package netprocess

import (
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// maxLatestEvents is the maximum number of names in latestEvents.
const maxLatestEvents = 1024

// latestEvents holds the latest received event of each name, if its payload could be the text of a value. A rollout
// uses it to detect a rollback event whose handlers have not finished. The zero value is ready to use.
type latestEvents struct {
	mu     sync.Mutex
	byName map[string]link.LatestEvent
}

// note records an event. If there are too many names, it forgets an arbitrary name.
func (l *latestEvents) note(name string, ltime uint64, payload []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	known, isKnown := l.byName[name]
	if !outcome.IsText(payload) || outcome.IsPlausiblyNewer(known.LTime, ltime, time.Now()) {
		return
	}
	if l.byName == nil {
		l.byName = make(map[string]link.LatestEvent)
	}
	if !isKnown && len(l.byName) == maxLatestEvents {
		for other := range l.byName {
			delete(l.byName, other)
			break
		}
	}
	l.byName[name] = link.LatestEvent{LTime: ltime, Text: slices.Clone(payload)}
}

func (l *latestEvents) lookUp(name string) link.LatestEvent {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byName[name]
}
