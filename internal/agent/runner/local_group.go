package runner

import (
	"context"
	"os"
	"strconv"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/host/accounts"
	"github.com/secgossip/secgossip/internal/limit/pace"
)

// localGroupInterval is the time between two lookups of a local-group that does not exist.
const localGroupInterval = 5 * time.Second

// admitLocalGroup waits until the group of the setting local-group exists, and gives it access to the agent's socket.
// At boot, a directory service such as LDAP may answer only after the network process has opened the socket.
func (r *Runner) admitLocalGroup(ctx context.Context, l *link.Link) {
	select {
	case <-ctx.Done():
		return
	case <-r.startup.Done():
	}
	for range pace.TickFromNow(ctx, localGroupInterval) {
		id := r.settings.LocalGroup // a number needs no entry
		if group, err := accounts.Group(id); err == nil {
			id = group.Gid
		}
		gid, err := strconv.ParseUint(id, 10, 31)
		if err != nil {
			continue
		}
		// The user of a confined network process cannot replace files in this folder.
		if err = os.Lchown(r.stateDir.Socket(), -1, int(gid)); err == nil {
			err = os.Chmod(r.stateDir.Socket(), 0o660)
		}
		if err != nil {
			r.logger.Warn("cannot give local-group access to this agent", "error", err)
			return
		}
		_ = l.Send(&link.LocalGroupAdmitted{}) // the agent stops if the link has ended
		return
	}
}
