package secgossip

import (
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
)

// Asked is the former name of PendingQuery.
//
// Deprecated: use PendingQuery.
type Asked = PendingQuery

// Guest is the former name of EnrollHandler.
//
// Deprecated: use EnrollHandler.
type Guest = EnrollHandler

// Known is the former name of SavedState.
//
// Deprecated: use SavedState.
type Known = SavedState

// Order is the former name of RevocationRequest.
//
// Deprecated: use RevocationRequest.
type Order = RevocationRequest

// Found is the former name of NewClusterKeyring.
//
// Deprecated: use NewClusterKeyring.
func Found(founder Identity, trust *pki.Trust, now time.Time) (*keyring.Keyring, error) {
	return NewClusterKeyring(founder, trust, now)
}

// ReadKnown is the former name of ReadSavedState.
//
// Deprecated: use ReadSavedState.
func ReadKnown(stateDir string, trust *pki.Trust, now time.Time) *SavedState {
	return ReadSavedState(stateDir, trust, now)
}

// memberlist used to call these methods on Node. They remain so that existing programs still compile.

// NodeMeta implements memberlist.Delegate.
//
// Deprecated: the node no longer uses this method, and programs should not call it.
func (n *Node) NodeMeta(limit int) []byte { return n.detector.NodeMeta(limit) }

// NotifyMsg implements memberlist.Delegate.
//
// Deprecated: the node no longer uses this method, and programs should not call it.
func (n *Node) NotifyMsg(message []byte) { n.detector.NotifyMsg(message) }

// GetBroadcasts implements memberlist.Delegate.
//
// Deprecated: the node no longer uses this method, and programs should not call it.
func (n *Node) GetBroadcasts(overhead, limit int) [][]byte {
	return n.detector.GetBroadcasts(overhead, limit)
}

// LocalState implements memberlist.Delegate.
//
// Deprecated: the node no longer uses this method, and programs should not call it.
func (n *Node) LocalState(join bool) []byte { return n.detector.LocalState(join) }

// MergeRemoteState implements memberlist.Delegate.
//
// Deprecated: the node no longer uses this method, and programs should not call it.
func (n *Node) MergeRemoteState(state []byte, join bool) { n.detector.MergeRemoteState(state, join) }

// NotifyAlive implements memberlist.AliveDelegate.
//
// Deprecated: the node no longer uses this method, and programs should not call it.
func (n *Node) NotifyAlive(m *memberlist.Node) error { return n.detector.NotifyAlive(m) }

// NotifyJoin implements memberlist.EventDelegate.
//
// Deprecated: the node no longer uses this method, and programs should not call it.
func (n *Node) NotifyJoin(m *memberlist.Node) { n.detector.NotifyJoin(m) }

// NotifyUpdate implements memberlist.EventDelegate.
//
// Deprecated: the node no longer uses this method, and programs should not call it.
func (n *Node) NotifyUpdate(m *memberlist.Node) { n.detector.NotifyUpdate(m) }

// NotifyLeave implements memberlist.EventDelegate.
//
// Deprecated: the node no longer uses this method, and programs should not call it.
func (n *Node) NotifyLeave(m *memberlist.Node) { n.detector.NotifyLeave(m) }

// AckPayload implements memberlist.PingDelegate.
//
// Deprecated: the node no longer uses this method, and programs should not call it.
func (n *Node) AckPayload() []byte { return n.members.AckPayload() }

// NotifyPingComplete implements memberlist.PingDelegate.
//
// Deprecated: the node no longer uses this method, and programs should not call it.
func (n *Node) NotifyPingComplete(m *memberlist.Node, rtt time.Duration, payload []byte) {
	n.members.NotifyPingComplete(m, rtt, payload)
}
