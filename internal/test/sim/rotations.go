//go:build linux

package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

func (s *step) rotateKeys() { s.changeKeys(pick(s, s.keepers()...), "rotate") }

// rotateByHand takes the steps of a rotation one by one, at any keepers. The operator may omit the last steps.
func (s *step) rotateByHand() {
	s.hasManualSteps = true
	s.changeKeys(pick(s, s.keepers()...), "install")
	time.Sleep(s.upTo(5 * time.Second))
	if s.oneIn(4) {
		return
	}
	report, _ := s.changeKeys(pick(s, s.keepers()...), "use")
	time.Sleep(s.upTo(5 * time.Second))
	if report.Previous > 0 && !s.oneIn(4) {
		s.changeKeys(pick(s, s.keepers()...), "remove", fmt.Sprint(report.Previous))
	}
}

// finishManualSteps rotates the key, because keepers leave the remaining steps of a manual rotation to the operator.
func (s *step) finishManualSteps() {
	if s.hasManualSteps {
		s.hasManualSteps = false
		s.awaitPromise("commands work without faults", s.healingTime(), func() error {
			if report, r := s.changeKeys(s.members[0], "rotate"); !report.Removed { // a temporary host may be missing
				return fmt.Errorf("keys rotate ended with %v", r)
			}
			return nil
		})
	}
}

// killInRotation kills the rotating keeper, another member or all members at a random point of a rotation.
func (s *step) killInRotation() {
	keeper := pick(s, s.keepers()...)
	s.users.Go(func() { s.changeKeys(keeper, "rotate") })
	time.Sleep(s.upTo(10*s.traits.roundTrip + 100*time.Millisecond))
	s.endAgents(pick(s, []*host{keeper}, []*host{keeper}, []*host{s.pickHost()}, s.members), pick(s, killing, powerCut))
}

// verifyRotation returns an error unless all members follow a rotation.
func (s *step) verifyRotation() error {
	if _, r := s.changeKeys(pick(s, s.keepers()...), "rotate"); r.code != 0 {
		return fmt.Errorf("keys rotate ended with %v", r)
	}
	return nil
}

// rotationReport is the output of `keys rotate`, and of its single steps.
type rotationReport struct {
	Epoch, Previous uint64
	Fingerprint     string
	Missing         []string
	Removed         bool
}

const rotationsAreTrue = "rotations report the truth"

// changeKeys runs a subcommand of `keys`, and compares its report with the keyrings of the hosts.
func (s *step) changeKeys(keeper *host, args ...string) (report rotationReport, r result) {
	r = s.callAgent(s.admin, keeper, append([]string{"keys"}, args...)...)
	if !r.decodeJSON(&report) {
		return report, r
	}
	s.checkExitCode("keys", r, silentIf(len(report.Missing)))
	s.checkAnswers("keys", keeper, filter{}, r, report.Missing)
	states := make(map[string]string)
	for line := range strings.Lines(r.stderr) {
		name, state, _ := strings.Cut(strings.TrimSpace(line), ": ")
		states[name] = state
	}
	goal := map[string]string{"rotate": "done", "install": "installed", "use": "using", "remove": "removed"}[args[0]]
	for _, h := range s.members {
		state := states[h.name]
		isNamed := state == goal || slices.Contains(report.Missing, h.name) || state != "" && r.code != 0 ||
			strings.HasPrefix(state, "unreachable (was stopped") && h.hadTrouble(down, r.begunAt)
		if mayHaveLeft := h.stoppedAt.After(h.knownAt); !mayHaveLeft {
			s.expectUnlessf(keeper.excuseOmission(h, r.begunAt), rotationsAreTrue, isNamed,
				"%s is omitted: %v", h.name, r)
		}
		if state != "" && !strings.HasPrefix(state, "unreachable") {
			h.checkKeyring(state, report, r)
		}
	}
	return report, r
}

// checkKeyring checks that a host has at least reached the state that a command has reported for it.
func (h *host) checkKeyring(state string, report rotationReport, r result) {
	w := h.world
	if h.hasTrouble(down | paused) {
		w.expectf(rotationsAreTrue, state != "done" || !h.endedAt.Before(r.begunAt) || h.endedAt.IsZero(),
			"%s was off: %v", h.name, r)
		return
	}
	held, primary := h.listEpochs()
	if len(held) == 0 {
		return // the agent has not answered
	}
	hasDropped := !slices.ContainsFunc(held, func(e epoch) bool { return e.Number <= report.Previous })
	isTrue := map[string]bool{
		"installed": held[0].Number >= report.Epoch, // the list begins with the highest epoch
		"using":     primary.Number >= report.Epoch,
		"removed":   hasDropped,
		"done":      primary.Number >= report.Epoch && hasDropped,
	}[state]
	e := stateIsLost.onlyIf(h.hadTrouble(wiped, r.begunAt.Add(-w.healingTime())))
	w.expectUnlessf(e, rotationsAreTrue, isTrue, "%s is %s, and holds %v: %v", h.name, state, held, r)

	// A number alone proves nothing, because the host may have kept a key that the keeper cannot adopt.
	if state == "done" && primary.Fingerprint != report.Fingerprint {
		isSimultaneous := primary.Created.After(r.begunAt.Add(-rivalTime))
		w.expectUnlessf(cmp.Or(e, clockIsWrong.onlyIf(w.hadKeeperTrouble(wrongClock, r.begunAt.Add(-rivalTime)))),
			rotationsAreTrue, isSimultaneous, "%s still uses %v: %v", h.name, primary, r)
	}
}

// rivalTime limits the age of an epoch that counts as simultaneous with a rotation. It includes skewed clocks.
const rivalTime = 2 * time.Minute
