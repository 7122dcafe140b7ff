package crashes

import (
	"fmt"
	"os"
	"slices"
	"time"
)

// eviction holds the reports of `evict` about a host.
type eviction struct {
	isBegun        bool      // the command has run; if it failed, the host may or may not be evicted
	startedAt      time.Time // start of the successful command; zero until then
	endedAt        time.Time
	confirmedHosts []string
}

// evictHost evicts a host. Its agent keeps running until replaceHost.
func (w *world) evictHost(h *host) {
	w.hosts, w.victim = w.hostsWhere(func(other *host) bool { return other != h }), h
	h.eviction.isBegun = true
	keeper, begun := w.hosts[0], time.Now()
	w.logStep("evict %s", h.Name)
	var report struct{ Confirmed, Missing []string }
	end := w.runCommand(keeper, &report, "evict", "node", h.Name, patientTimeout)
	w.logStep("evict printed %+v, exit code %d", report, end.code)
	if end.code != 0 && end.code != exitSilent {
		if !keeper.wasFullSince(begun) {
			w.failf("evict ended with %v, want exit code 0 or 5", end)
		}
		return
	}
	h.eviction = eviction{isBegun: true, startedAt: begun, endedAt: time.Now(), confirmedHosts: report.Confirmed}
	var left []string // evict waits for no host that has left
	for _, other := range w.hostsWhere(keeper.canListAsLeft) {
		left = append(left, other.Name)
	}
	w.checkTargets("evict", keeper, filter{}, report.Confirmed, report.Missing, left)
	w.checkReachable("evict", keeper, w.addReachable(reach{}, keeper), report.Confirmed)
	w.checkExitCode("evict", end, silentIf(len(report.Missing)), report)
}

// replaceHost removes the evicted host, and adds a host with a new name at its address.
func (w *world) replaceHost(h *host) {
	if h.eviction.startedAt.IsZero() {
		w.evictHost(h)
	}
	w.logStep("replace %s", h.Name)
	_ = h.Kill() // an evicted agent may have ended by itself
	w.repairHost(h)
	w.must(os.Rename(h.stateDir(), h.stateDir()+".old"))
	// The removal only frees space on the tmpfs. It may fail, because the network process may still write files.
	_ = os.RemoveAll(h.stateDir() + ".old")
	w.victim = nil
	w.addHost(h.hostSlot)
}

// hasConfirmed reports whether a host has confirmed the eviction, and cannot have lost it on a full disk.
func (e eviction) hasConfirmed(h *host) bool {
	return slices.Contains(e.confirmedHosts, h.Name) && h.lastLoss.Before(e.startedAt)
}

// checkEvicted checks that an agent that has confirmed an eviction lists the host as evicted.
func (w *world) checkEvicted(at, h *host, m member) {
	if h.eviction.hasConfirmed(at) && m.Status != "evicted" {
		w.failf("%s has confirmed the eviction of %s, and lists it as %s", at.Name, h.Name, m.Status)
	}
}

// checkVictim checks that the evicted host runs no event that was fired after all hosts had confirmed the eviction.
func (w *world) checkVictim() {
	if w.victim == nil || len(w.hostsWhere(w.victim.eviction.hasConfirmed)) < len(w.hosts) {
		return
	}
	states := w.readRuns(w.victim).states
	for _, e := range w.events {
		if e.firedAt.After(w.victim.eviction.endedAt) && states[e.key] != "" {
			w.failf("%s has run on %s, whose eviction all hosts had confirmed", e.key, w.victim.Name)
		}
	}
}

// verifyEvictions returns an error while an agent that reaches the keeper lists an evicted host with another status.
func (w *world) verifyEvictions(at *host, listed map[string]member) error {
	keeper := w.hosts[0]
	for name, m := range listed {
		if h := w.byName[name]; h != nil && h.eviction.hasConfirmed(keeper) && at.canReach(keeper) && m.Status != "evicted" {
			return fmt.Errorf("members on %s lists %s as %s, want evicted", at.Name, name, m.Status)
		}
	}
	return nil
}
