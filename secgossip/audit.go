package secgossip

import (
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// witnessCount is how many members are told how far an audit log is: who wants to write another history
// unseen has to break into all of them.
const witnessCount = 3

// ShowAudit tells a few members how far the audit log of this node is. They hear it by their
// Config.Witness.
func (n *Node) ShowAudit(record uint64, hash [32]byte) {
	sent := 0
	for _, peer := range n.members.Random(2 * witnessCount) {
		if sent < witnessCount && peer.Record.Version().Understands(wire.Audit) {
			sent++
			_ = n.transport.Send(peer, wire.PacketAuditHead, wire.AuditHead{Number: record, Hash: hash}.Append(nil)) // others hear the next
		}
	}
}

// receiveAuditHead tells Config.Witness how far the audit log of a member is.
func (n *Node) receiveAuditHead(from *guard.Peer, _ wire.PacketType, payload []byte) error {
	head, err := wire.ParseAuditHead(payload)
	if err == nil && n.config.Witness != nil {
		n.config.Witness(string(from.Name), head.Number, head.Hash)
	}
	return err
}
