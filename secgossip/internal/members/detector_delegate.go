package members

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/pki"
)

// memberlist calls these methods under its lock.
var _ interface {
	memberlist.Delegate
	memberlist.AliveDelegate
	memberlist.EventDelegate
} = (*Detector)(nil)

// NodeMeta implements memberlist.Delegate. It returns the encoded tags of this node.
func (d *Detector) NodeMeta(int) []byte { return encodeMetadata(d.config.Tags.CurrentTags()) }

// NotifyMsg implements memberlist.Delegate. It does nothing, because events use their own packets and package
// guard drops user messages.
func (d *Detector) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (d *Detector) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate, and is called in each push/pull. It returns nil, because members exchange
// all other state in the sync at the start of a stream.
func (d *Detector) LocalState(bool) []byte {
	d.lastPushPull.Store(new(time.Now()))
	return nil
}

// MergeRemoteState implements memberlist.Delegate.
func (d *Detector) MergeRemoteState([]byte, bool) {}

// errAliveRejected is returned to memberlist for a rejected alive message.
var errAliveRejected = errors.New("not acceptable")

// NotifyAlive implements memberlist.AliveDelegate. It is a second line of defense after package guard. It
// accepts a node only if the node has a record, uses its own address, has matching protocol versions and has
// valid tags.
func (d *Detector) NotifyAlive(m *memberlist.Node) error {
	if err := d.config.Roster.CheckAlive(m.Name, m.Addr, m.Port); err != nil {
		return err
	}
	// memberlist must always accept the local node, even if it is revoked.
	if p := d.config.Roster.Get(pki.Name(m.Name)); p != nil && p.Name != d.config.Name && d.config.Roster.IsRevoked(p) {
		return fmt.Errorf("%w: %w", errAliveRejected, pki.ErrRevoked)
	}
	if !bytes.Equal([]byte{m.PMin, m.PMax, m.PCur, m.DMin, m.DMax, m.DCur}, d.settings.BuildVsnArray()) {
		return fmt.Errorf("%w: versions", errAliveRejected)
	}
	if len(m.Meta) > memberlist.MetaMaxSize { // members would refuse each push/pull of this node
		return fmt.Errorf("%w: %d bytes of metadata", errAliveRejected, len(m.Meta))
	}
	if _, _, err := decodeMetadata(m.Meta); err != nil {
		return fmt.Errorf("%w: %w", errAliveRejected, err)
	}
	return nil
}

// NotifyJoin implements memberlist.EventDelegate.
func (d *Detector) NotifyJoin(m *memberlist.Node) { d.members.NotifyJoin(m) }

// NotifyUpdate implements memberlist.EventDelegate.
func (d *Detector) NotifyUpdate(m *memberlist.Node) { d.members.NotifyUpdate(m) }

// NotifyLeave implements memberlist.EventDelegate.
func (d *Detector) NotifyLeave(m *memberlist.Node) {
	if m.Name == string(d.config.Name) {
		d.leaveGuard.noteLeaveStarted()
	}
	d.members.NotifyLeave(m)
}
