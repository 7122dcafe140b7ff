//go:build linux

package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// epoch is an entry in the output of `keys list`.
type epoch struct {
	Number      uint64
	IsPrimary   bool `json:"primary"`
	Fingerprint string
	Created     time.Time
}

// listEpochs returns the epochs that an agent holds, and its primary epoch. It also works on an evicted host.
func (h *host) listEpochs() (held []epoch, primary epoch) {
	var report struct{ Epochs []epoch }
	h.runCommand("", "--json", "keys", "list").decodeJSON(&report)
	if i := slices.IndexFunc(report.Epochs, func(e epoch) bool { return e.IsPrimary }); i >= 0 {
		primary = report.Epochs[i]
	}
	return report.Epochs, primary
}

// checkKeysAfterEviction checks, when `evict` has returned, that the evicted host lacks the new epoch. After exit code
// 0, each host that has confirmed must already use such an epoch.
func (w *world) checkKeysAfterEviction(e *eviction, report evictReport, r result) {
	const check = "evictions replace the key at once"
	var exposed []epoch
	if h := w.findHost(e.name); h != nil && !h.hasTrouble(down|paused) {
		exposed, _ = h.listEpochs()
	}
	isSafe := func(used epoch) bool {
		return used.Number >= max(report.Epoch, w.lastEpoch+1) &&
			!slices.ContainsFunc(exposed, func(held epoch) bool { return held.Fingerprint == used.Fingerprint })
	}
	for _, name := range report.Confirmed {
		h, used := w.findHost(name), epoch{Number: report.Epoch, Fingerprint: report.Fingerprint}
		if r.code == 0 && !h.hasTrouble(down|paused) {
			_, used = h.listEpochs()
		}
		excuse := cmp.Or(h.excuseAgent(r.begunAt), stateIsLost.onlyIf(h.hadTrouble(lostState, w.recoveredAt)))
		w.expectUnlessf(excuse, check, isSafe(used), "%s uses %v, and %s holds %v: %v", name, used, e.name, exposed, r)
	}
}

// verifyEpoch returns an error unless the hosts use one epoch, which covers their revocations and which no evicted host
// has. If isAlone is true, they must hold no other epoch.
func (w *world) verifyEpoch(hosts []*host, isAlone bool) error {
	var want epoch
	for _, h := range hosts {
		held, primary := h.listEpochs()
		if h == hosts[0] {
			want = primary
		}
		if primary.Fingerprint != want.Fingerprint || primary.Number < max(1, w.lastEpoch) || isAlone && len(held) > 1 {
			return fmt.Errorf("%s holds %v, %s uses %v, and the cluster has used epoch %d",
				h.name, held, hosts[0].name, want, w.lastEpoch)
		}
		if !h.HasCurrentEpoch() {
			return fmt.Errorf("%s uses the epoch %v, which is from before its latest revocation", h.name, primary)
		}
	}
	for _, h := range w.hosts {
		if h.eviction == nil || len(h.eviction.confirmedAt) == 0 || !h.agent.IsRunning() {
			continue
		}
		held, _ := h.listEpochs()
		if slices.ContainsFunc(held, func(e epoch) bool { return e.Fingerprint == want.Fingerprint }) {
			return fmt.Errorf("the evicted host %s holds the epoch %v, which is in use", h.name, want)
		}
	}
	w.lastEpoch = want.Number
	return nil
}
