package packaging

import (
	"fmt"
	"slices"
)

// formatPayload returns a different payload for each number. Payloads sort like their numbers. They are addresses,
// because an action runs for each address.
func formatPayload(number int) string { return fmt.Sprint("2001:db8::", 1000+number) }

// checkWait compares the result of a wait for a job with the ledger. No job has a reason to fail or to be skipped.
func (g guestFleet) checkWait(job, payload string, result reply, err error) {
	state := result.findGuest().State
	if (err == nil || state == "done") && !g.readLedger().hasEnd(job, payload) {
		g.t.Errorf("%s %s is reported as %q, but the ledger has no end", job, payload, state)
	}
	// A value counts as failed until its interrupted run is retried.
	if state == "not run" || state == "no handler" || (state == "failed" && job != valueJob) {
		g.t.Errorf("%s %s is reported as %q, expected a run: %v", job, payload, state, err)
	}
}

// eventLoad fires events for one job.
type eventLoad struct {
	guestFleet
	job       string
	count     int
	unchecked []confirmedEvent
}

// confirmedEvent is an event whose ID the command has printed.
type confirmedEvent struct{ id, payload string }

func (e *eventLoad) send() error {
	e.count++
	payload := formatPayload(e.count)
	command := fmt.Sprint("event --ttl 1h --coalesce=false ", e.job, " ", payload)
	isWaiting := e.count%2 == 0
	if isWaiting {
		command += " --wait=1m"
	} else {
		command += " --no-wait"
	}
	result, err := e.call(command)
	if isWaiting {
		e.checkWait(e.job, payload, result, err)
	}
	if result.EventID != "" {
		e.unchecked = append(e.unchecked, confirmedEvent{result.EventID, payload})
	}
	return err
}

// check verifies that each confirmed event is done or was interrupted, and that no event has started twice.
func (e *eventLoad) check() {
	for _, event := range e.unchecked {
		var outcome hostResult
		e.await(func() error {
			result, err := e.call("handlers outcome " + event.id) // exits with 5 after an interruption
			outcome = result.findGuest()
			if outcome.Runs == 0 || outcome.Waiting > 0 {
				return fmt.Errorf("%s %v has the outcome %+v, expected a run: %v", e.job, event, outcome, err)
			}
			return nil
		})
		hasEnd := e.readLedger().hasEnd(e.job, event.payload)
		if outcome.Missed > 0 {
			e.t.Logf("%s %s was interrupted; end in the ledger: %t", e.job, event.payload, hasEnd)
		} else if outcome.Verdict != "done" || !hasEnd {
			e.t.Errorf("%s %v has the outcome %+v, expected a complete run; end in the ledger: %t",
				e.job, event, outcome, hasEnd)
		}
	}
	e.unchecked = nil
	starts := e.readLedger().listPayloads("start", e.job)
	for i, payload := range starts {
		if slices.Contains(starts[:i], payload) {
			e.t.Fatalf("%s %s has started twice, expected at most one start", e.job, payload)
		}
	}
}

// valueLoad sets ascending values.
type valueLoad struct {
	guestFleet
	count     int
	confirmed string // latest value that a command has reported as stored
}

func (v *valueLoad) send() error {
	v.count++
	payload := formatPayload(v.count)
	isWaiting := v.count%2 == 0
	result, err := v.call(fmt.Sprintf("set --wait=%t %s %s", isWaiting, valueJob, payload))
	if isWaiting {
		v.checkWait(valueJob, payload, result, err)
	}
	if result.Value != "" {
		v.confirmed = result.Value
	}
	return err
}

// check verifies that the guest has kept and applied the value. A value may run again, but never after a later value.
func (v *valueLoad) check() {
	var result reply
	v.await(func() (err error) {
		result, err = v.call("get --wait " + valueJob)
		return err
	})
	v.checkWait(valueJob, result.Value, result, nil)
	if result.Value < v.confirmed {
		v.t.Errorf("the value is %s, expected the confirmed value %s or a later value", result.Value, v.confirmed)
	}
	if starts := v.readLedger().listPayloads("start", valueJob); !slices.IsSorted(starts) {
		v.t.Fatalf("the values have started in the order %q, expected an ascending order", starts)
	}
}

// rotationLoad rotates the gossip key.
type rotationLoad struct {
	guestFleet
	confirmed gossipKey // key of the latest successful rotation
}

func (r *rotationLoad) send() error {
	result, err := r.call("keys rotate")
	if err != nil {
		return err
	}
	if result.Epoch <= r.confirmed.Epoch {
		r.t.Errorf("a rotation has created key %d, expected a number above %d", result.Epoch, r.confirmed.Epoch)
	}
	r.confirmed = result.gossipKey
	return nil
}

// check verifies that the guest has only the confirmed key or later keys, because the rotation dropped all older keys.
func (r *rotationLoad) check() {
	keys := r.mustCall("keys list").Epochs
	isOutdated := func(key storedKey) bool {
		return key.Number <= r.confirmed.Epoch && key != storedKey{r.confirmed.Epoch, r.confirmed.Fingerprint}
	}
	r.t.Logf("the guest has the keys %v after the rotation to %v", keys, r.confirmed)
	if len(keys) == 0 || slices.ContainsFunc(keys, isOutdated) {
		r.t.Errorf("the guest has the keys %v, expected only %v or later keys", keys, r.confirmed)
	}
}
