package members

import (
	"context"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// savePausePerMember is the time that each live member adds to the pause after an immediate save. Each save writes all
// members, so a large cluster leaves a burst of changes to the periodic save.
const savePausePerMember = 10 * time.Millisecond

// SaveChanges saves the members as soon as a member has joined or changed, until ctx ends. After a crash, waits would
// otherwise omit that member if it is down.
func (f *Finder) SaveChanges(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.members.saveRequests:
		}
		f.Save()
		retry.Sleep(ctx, time.Duration(f.members.Count())*savePausePerMember)
	}
}
