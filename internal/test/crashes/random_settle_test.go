package crashes

import (
	"context"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// settleTime limits how long agents may take to converge. They need up to a minute on an idle machine.
const settleTime = 4 * time.Minute

// settle waits until the reports of all running agents agree with the recorded steps and handler runs. Faults stay as
// they are.
func (w *world) settle() {
	w.logStep("settle")
	running := w.hostsWhere((*host).IsRunning)
	for _, at := range running {
		w.await(func() error { return w.verifyMembers(at, w.checkMembers(at, filter{})) })
		w.noteSightings(at)
	}
	for _, e := range w.events {
		w.await(func() error { return w.verifyOutcome(e) })
	}
	for _, at := range running {
		w.await(func() error { return w.verifyStatus(at, w.checkMembers(at, filter{})) })
		w.await(func() error { return w.verifyQuery(at) })
	}
}

// await waits until verify returns nil. If that takes too long, the test ends.
func (w *world) await(verify func() error) {
	w.Helper()
	begun := time.Now()
	var last error
	err := lab.AwaitFor(w.Context(), settleTime, func(context.Context) error {
		w.checkAgentsRun()
		err := verify()
		if err != nil {
			last = err
		}
		return err
	})
	if err != nil {
		w.failf("%v", err)
		w.FailNow()
	}
	if waited := time.Since(begun); last != nil && waited > 5*time.Second {
		w.logStep("waited %s: %v", waited.Round(time.Second), last)
	}
}
