package ledger

import (
	"log/slog"

	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// TrustListsFile is the file in the state folder that holds the body of a FrameTrustLists.
const TrustListsFile = "trust-lists"

// LearnTrustLists verifies trust lists and stores the new lists. When it returns, the lists apply to
// revocations and members.
func (r *Revocations) LearnTrustLists(lists [][]byte) {
	isNews := false
	for _, raw := range lists {
		added, err := r.config.Trust.AddTrustList(raw)
		if err != nil {
			r.config.Logger.Debug("trust list refused", slog.Any("error", err))
		}
		isNews = isNews || added
	}
	if !isNews {
		return
	}
	r.config.Logger.Info("trust list learned")
	r.mu.Lock()
	next := r.dropOutlivedLocked(r.config.Now())
	r.noteWrite(r.saveAll(r.folder, next))
	r.setInForce.Store(next)
	r.mu.Unlock()
	r.notifyChanged(nil)
	if r.onList != nil {
		r.onList()
	}
}

// saveAll writes the trust lists and then the revocations. Because of this order, the revocations that a list has
// invalidated stay on disk until the list is stored.
func (r *Revocations) saveAll(folder persist.Folder, revocations *revocationSet) error {
	if lists := r.config.Trust.TrustLists(); len(lists) > 0 {
		if err := folder.Write(TrustListsFile, wire.AppendTrustLists(nil, lists)); err != nil {
			return err
		}
	}
	return revocations.save(folder)
}

// readTrustLists adds the lists of a file to Trust, which verifies them again.
func (r *Revocations) readTrustLists(body []byte) error {
	lists, err := wire.ParseTrustLists(body)
	for _, raw := range lists {
		_ = r.config.Trust.RestoreTrustList(raw) // members send a list again when its root key is known
	}
	return err
}
