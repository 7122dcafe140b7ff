//go:build linux

package sim

import (
	"fmt"
	"time"
)

// blockUDPOfPausedHost blocks the UDP of a throttled host, which freezes for 2 s in every 20 s. The host must still
// switch to TCP in time.
//
// Past fault: A host that was paused again and again never switched to TCP.
func (s *step) blockUDPOfPausedHost() {
	s.foundCluster(plainTraits(4, 1))
	h := s.members[3]
	time.Sleep(saveTime)
	defer s.beginPeriod(paused, h).endPeriod()
	defer s.beginPeriod(impaired, h).endPeriod()
	h.lacksUDP = true
	s.applyNetworkRules()
	var pausedAt time.Time
	s.awaitPromise("the cluster heals in time", 40*time.Second, func() error {
		if time.Since(pausedAt) >= 20*time.Second {
			pausedAt = time.Now()
			h.Pause(2 * time.Second)
		}
		return s.verifyTCPPaths(h)
	})
	h.lacksUDP = false
	s.applyNetworkRules()
}

// verifyTCPPaths returns an error unless a host lists all other members as alive, and reaches them by TCP.
func (w *world) verifyTCPPaths(at *host) error {
	var report struct {
		Members []struct{ Name, Status, Path string }
	}
	if r := w.askAgent(at, "members", "--detailed"); !r.decodeJSON(&report) {
		return fmt.Errorf("members at %s: %v", at.name, r)
	}
	for _, m := range report.Members {
		if m.Name != at.name && (m.Status != "alive" || m.Path != "stream") {
			return fmt.Errorf("%s lists %+v, want a live member with the path stream", at.name, m)
		}
	}
	return nil
}

// loseLoneEvent loses all datagrams for a moment while an event is fired in a quiet cluster.
//
// Past fault: No later event revealed the loss, so hosts ran the event seconds late.
func (s *step) loseLoneEvent() {
	s.foundCluster(plainTraits(4, 1))
	time.Sleep(2 * time.Minute)
	e := s.newEvent("work", filter{})
	e.payload = fmt.Sprint(e.number) // a large payload would need a download
	loss := s.beginPeriod(impaired, nil)
	s.network.Internet.SetLossRate(1)
	s.fireEvent(s.admin, s.members[0], e, waitNone)
	time.Sleep(100 * time.Millisecond)
	s.network.Internet.SetLossRate(0)
	loss.endPeriod()
	time.Sleep(700 * time.Millisecond)
	for _, h := range s.members {
		s.expectf("lone events arrive within a second", len(h.runs[runKey{"work", e.number}]) == 1,
			"%s has not started %d", h.name, e.number)
	}
	s.recoverCluster()
}
