//go:build linux

package sim

import (
	"os"
	"strings"
	"time"
)

// rollBackHangingRelease deploys a release that hangs in each way, and rolls it back in each way. The handler has the
// setting cancel.
func (s *step) rollBackHangingRelease() {
	const path, program = home + "/config.d/simulator.yaml", "run: /opt/" + releaseName
	s.foundWithRelease()
	for _, h := range s.members {
		var text []byte
		var err error
		h.Do(func() { text, err = os.ReadFile(path) })
		must(err)
		h.writeFile(path, strings.Replace(string(text), program, "cancel: true, "+program, 1), 0o600)
		s.checkExitCode("reload", s.askAgent(h, "reload"), 0)
	}
	ways := []deployWay{bySet, byEvent, byRollingSet}
	for _, badWay := range ways {
		for _, goodWay := range ways {
			bad := s.newRelease(badWay, 1)
			bad.duration, bad.begunAt = time.Hour, time.Now()
			bad.result = s.callAgent(s.ci, s.members[0], bad.arguments()...) // deploy expects that each run ends
			bad.endedAt = time.Now()
			good := s.deployRelease(s.admin, s.members[1], s.newRelease(goodWay, len(s.members)))
			s.wantExit(good, 0)
			for _, run := range good.runs {
				if delay := run.startedAt.Sub(good.begunAt); delay > 5*time.Second {
					s.failf("a rollback wins", "%s starts release %d after %v, want 5s",
						run.host.name, good.number, delay)
				}
			}
			s.wantRuns(good, 1, 1, 1, 1)
			s.wantEverywhere(good)
		}
	}
	s.recoverCluster()
}

// deployCrashingRelease sets a value that kills one host in each run. The pauses must grow until the rollback.
func (s *step) deployCrashingRelease() {
	s.foundWithRelease()
	victim, bad := s.members[2], s.newRelease(bySet, 0)
	bad.duration = 3 * time.Second
	s.users.Go(func() { s.deployRelease(s.ci, s.members[0], bad) })
	for crashes, end := 0, time.Now().Add(10*time.Minute); crashes < 10 && time.Now().Before(end); {
		time.Sleep(time.Second)
		if bad.countRuns(victim) > crashes {
			crashes++
			victim.killAgent()
			victim.startAgent()
		}
	}
	s.users.Wait()
	// The first 7 pauses take 5 to 10 minutes together.
	if count := bad.countRuns(victim); count < 6 || count > 9 {
		s.failf("values are retried", "%s has crashed %d times in 10 minutes, want 6 to 9", victim.name, count)
	}
	time.Sleep(time.Second)
	good := s.deployRelease(s.admin, s.members[0], s.newRelease(bySet, 0))
	s.wantExit(good, 0)
	s.wantEverywhere(good)
	s.recoverCluster()
}
