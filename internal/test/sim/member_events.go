//go:build linux

package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// watchProgram is the handler of member events.
const watchProgram = "watch"

// collectionTime limits how long an agent collects member events before it starts their handler.
const collectionTime = 3 * time.Second

// checkMemberEvent checks that a handler gets a failure or a leave only after a fault of either host or of their path.
func (h *host) checkMemberEvent(kind, input string) {
	w := h.world
	var names []string
	for line := range strings.Lines(input) {
		name, _, _ := strings.Cut(line, "\t")
		names, h.memberEvents[name] = append(names, name), kind
	}
	w.detailf("       %s gets %s for %s", h.name, kind, names)
	if isAliveAfter(kind) {
		return
	}
	for _, other := range w.members {
		w.expectUnlessf(h.excusePath(other, time.Now().Add(-collectionTime)), "member events are true",
			!slices.Contains(names, other.name), "%s gets %s for %s", h.name, kind, other.name)
		if slices.Contains(names, other.name) && other.downtime.isOrderly {
			w.expectUnlessf(h.excuseMissedStop(other), stopsAreNoFailures, kind != "member-failed",
				"%s gets %s for %s", h.name, kind, other.name)
		}
	}
}

func isAliveAfter(kind string) bool { return kind == "member-join" || kind == "member-update" }

// verifyMemberEvents returns an error unless the handler of each member has received that each member is alive.
func (w *world) verifyMemberEvents() error {
	for _, at := range w.members {
		for _, h := range w.members {
			if kind := at.memberEvents[h.name]; h != at && !isAliveAfter(kind) {
				return fmt.Errorf("the latest event on %s for %s is %q", at.name, h.name, kind)
			}
		}
	}
	return nil
}
