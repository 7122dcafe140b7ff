package crashes

import (
	"fmt"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// handlerScript handles events and queries, and writes the facts to the file OUTPUT of its host. The payload is a task.
const handlerScript = `#!/bin/sh
read -r key failing slow padding
log=OUTPUT
echo "$key begun" >> "$log"
[ "$slow" != "$SERF_SELF_NAME" ] || sleep 1
if [ "$failing" = "$SERF_SELF_NAME" ]; then
	echo "$key failed" >> "$log"
	exit 3
fi
echo "$key done" >> "$log"
echo "$key $SERF_SELF_NAME"
`

// slowRun is the time that handlerScript takes on the slow host.
const slowRun = time.Second

// States of a run. The last two are also states in the output of `event --wait=done`.
const (
	stateBegun  = "begun"
	stateDone   = "done"
	stateFailed = "failed"
)

// task is the payload of an event or a query.
type task struct {
	key                   string // unique ID of the task
	failingHost, slowHost string // hosts on which the handler fails or is slow; "-" for none
}

func (t task) String() string { return fmt.Sprint(t.key, " ", t.failingHost, " ", t.slowHost) }

func (w *world) pickTask(kind string) task {
	pickHost := func() string { return pick(w, "-", pick(w, w.hosts...).Name) }
	return task{key: fmt.Sprint(kind, "-", w.step), failingHost: pickHost(), slowHost: pickHost()}
}

// runs holds the facts about the handlers of one host.
type runs struct {
	states    map[string]string // latest state of each run, by task key
	lastEvent string            // key of the event that began last
}

// readRuns reads the output file of a host, and checks that no task has begun twice.
func (w *world) readRuns(h *host) runs {
	lines, err := lab.ReadLines(w.Output(h.Name))
	w.must(err)
	r := runs{states: make(map[string]string)}
	for _, line := range lines {
		key, state, _ := strings.Cut(line, " ")
		if state == stateBegun && r.states[key] != "" {
			w.failf("%s has run twice on %s, want once", key, h.Name)
		}
		if state == stateBegun && strings.HasPrefix(key, "event-") {
			r.lastEvent = key
		}
		r.states[key] = state
	}
	return r
}

// checkRuns checks that events have run only on hosts that they were for.
func (w *world) checkRuns() {
	for _, h := range w.hosts {
		states := w.readRuns(h).states
		for _, e := range w.events {
			if states[e.key] == "" {
				continue
			}
			if e.isRefused {
				w.failf("%s was reported as not sent, and has run on %s", e.key, h.Name)
			}
			if _, ever := e.filter.matchVersions(h, h.tagsSince(e.firedAt)); !ever {
				w.failf("%s with filter %q has run on %s, which the filter does not select", e.key, e.filter.flags(), h.Name)
			}
		}
	}
	w.checkVictim()
}
