//go:build linux

package sim

import (
	"strconv"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

const waitsLastWithJobs = "waits last as long as their jobs"

// longRun exceeds outcome.MaxSilence, and is below the time after which a command counts as stuck.
const longRun = 9 * time.Minute

// startLongRelease runs a command for a release that takes longRun. The command calls the first host.
func (s *step) startLongRelease(line string) <-chan result {
	r := s.newRelease(bySet, 0)
	r.duration, r.begunAt = longRun, time.Now()
	ended := make(chan result, 1)
	args := append(strings.Fields(line), releaseName, strconv.Itoa(r.number))
	s.users.Go(func() { ended <- s.admin.runCommand("", addressTo(s.members[0], args)...) })
	return ended
}

// waitForLongJobs restarts the called agent during each kind of wait, around the time at which a fixed limit would end.
func (s *step) waitForLongJobs() {
	s.foundCluster(plainTraits(2, 1))
	at, h := s.members[0], s.members[1]
	for _, line := range []string{"event --node " + h.name, "event --rolling 1 --node " + h.name} {
		ended := s.startLongRelease(line)
		time.Sleep(outcome.MaxSilence - 5*time.Second)
		at.killAgent()
		time.Sleep(10 * time.Second)
		at.startAgent()
		r := <-ended
		s.expectf(waitsLastWithJobs, r.code == 0 && r.stderr == "" && time.Since(r.begunAt) >= longRun, "%v", r)
	}
	r := <-s.startLongRelease("set")
	s.expectf(waitsLastWithJobs, r.code == 0 && r.stderr == "" && time.Since(r.begunAt) >= longRun, "%v", r)
}

// waitForDeadHost cuts the power of a host during its job. The wait must end, and must not invite a second run.
func (s *step) waitForDeadHost() {
	s.foundCluster(plainTraits(2, 1))
	h := s.members[1]
	ended := s.startLongRelease("event --node " + h.name)
	time.Sleep(longRun / 3)
	h.cutPower()
	lostAt := time.Now()
	r := <-ended
	took := time.Since(lostAt)
	hasEndedInTime := took >= outcome.MaxSilence && took < outcome.MaxSilence+detectionTime+time.Minute
	isHintSafe := strings.Contains(r.stderr, "outcome --wait") && !strings.Contains(r.stderr, "fire")
	s.expectf(waitsLastWithJobs, r.code == exitSilent && hasEndedInTime && isHintSafe, "after %v: %v", took, r)
}

// expireClientInWait lets a client expire during each kind of wait. The jobs go on, so only the result is missing.
//
// Past fault: The command exited with 2, as if it had fired nothing.
func (s *step) expireClientInWait() {
	s.foundCluster(plainTraits(2, 1))
	at := s.members[0]
	for i, line := range []string{"event", "event --rolling 1", "set", "set --rolling 1"} {
		c := &client{machine: s.addMachine("brief-" + strconv.Itoa(i))}
		invitation := at.mustRun("", "invite", "client", c.name, "--grant", "event:*", "--life", "1h")
		c.mustRun(invitation, "enroll")
		time.Sleep(time.Hour - time.Minute)
		r := s.newRelease(bySet, 0)
		r.duration, r.begunAt = longRun, time.Now()
		got := c.runCommand("", addressTo(at, append(strings.Fields(line), releaseName, strconv.Itoa(r.number)))...)
		s.expectf(waitsLastWithJobs, got.code == exitSilent && strings.Contains(got.stderr, "expired"), "%v", got)
	}
}
