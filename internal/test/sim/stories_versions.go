//go:build linux

package sim

import (
	"strconv"
	"strings"
	"time"
)

// protocolWithoutReports is the last minor version that does not know the queries for results.
const protocolWithoutReports = 13

// deployWithOldHost deploys while one host states a version that cannot report results. Each command must name that
// host without waiting for it, and a rollout must start no job.
func (s *step) deployWithOldHost() {
	s.foundCluster(plainTraits(3, 1))
	old := s.members[2]
	time.Sleep(saveTime)
	old.killAgent()
	old.Protocol = protocolWithoutReports
	old.startAgent()
	s.awaitPromise("restarts spread", recoveryTime, func() error { return s.verifyProtocolOf(old) })
	s.awaitPromise("members are alive", recoveryTime, s.verifyAllMembers)
	for _, line := range []string{"event --rolling 1", "set --rolling 1", "event", "set"} {
		release := s.newRelease(bySet, 0)
		release.duration, release.begunAt = 0, time.Now()
		runsBefore := len(s.members[0].started)
		r := s.admin.runCommand("", append(strings.Fields(line), releaseName, strconv.Itoa(release.number))...)
		isNamed := strings.Contains(r.stderr, old.name) && strings.Contains(r.stderr, "too old")
		s.expectf(commandsWork, r.code == exitSilent && isNamed && !strings.Contains(r.stderr, "fire the event again"),
			"%s does not name the old host: %v", line, r)
		s.expectf(commandsWork, time.Since(r.begunAt) < 3*time.Second, "%s has waited for the old host: %v", line, r)
		hasRun := len(s.members[0].started) > runsBefore
		s.expectf(commandsWork, hasRun != strings.Contains(line, "--rolling"), "%s has run a job: %t", line, hasRun)
		time.Sleep(10 * time.Second)
	}
}
