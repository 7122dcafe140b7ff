package seal

import (
	"slices"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// removedEpochs records the epochs that were removed from an Inbox. Another member may still serve such an
// epoch. Adding it again would start with empty replay windows, and so allow replays.
//
// Entries include a fingerprint, because two keepers can create different epochs with the same number. The
// losing epoch is then removed and the winning epoch is added. Protocol 4.9. The zero value is ready to use.
type removedEpochs struct {
	list  []removedEpoch // in the order of removal
	floor uint64         // highest number dropped from the list; all epochs up to it count as removed
}

type removedEpoch struct {
	number      uint64
	fingerprint [wire.HeaderSize]byte
}

func (r *removedEpochs) addEpoch(number uint64, fingerprint [wire.HeaderSize]byte) {
	r.list = append(r.list, removedEpoch{number, fingerprint})
	if len(r.list) > wire.MaxRemovedEpochs {
		r.floor = max(r.floor, r.list[0].number)
		r.list = r.list[1:]
	}
}

func (r *removedEpochs) hasEpoch(number uint64, fingerprint [wire.HeaderSize]byte) bool {
	return number <= r.floor || slices.Contains(r.list, removedEpoch{number, fingerprint})
}
