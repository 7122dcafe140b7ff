package netprocess

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/secgossip/secgossip/internal/agent/logs"
)

// printBanner prints the startup message that describes the agent, in the format of Serf.
func (p *process) printBanner(log logs.Log) {
	rows := [][2]string{
		{"Cluster", fmt.Sprintf("'%s' (%s)", p.identity.Trust.ClusterName(), p.identity.Trust.Cluster())},
		{"Node name", fmt.Sprintf("'%s'", p.identity.Identity.Name)},
		{"Bind addr", fmt.Sprintf("'%s'", netip.AddrPortFrom(p.settings.Bind.Addr.Addr(), p.node.Port()))},
		{"Advertise addr", fmt.Sprintf("'%s'", p.node.Endpoint())},
		{"RPC addr", fmt.Sprintf("'%s'", p.rpc.Addr())},
		{"Encrypted", p.encryptionText()},
		{"Handlers", p.options.handlers},
		{"Profile", string(p.node.Profile())},
		{"Certificate", "until " + p.credential.Load().Credential.NotAfter.UTC().Format(time.RFC3339)},
	}
	text := "secgossip agent running!\n"
	if log.Format == logs.Serf {
		text = "Serf agent running!\n"
	}
	for _, row := range rows {
		text += fmt.Sprintf("    %15s: %s\n", row[0], row[1])
	}
	log.Announce(text)
	if out := p.node.ShutOut(); out != nil { // stored by an earlier run
		log.Announce(fmt.Sprintf("WARNING: %s.\n    hint: %s\n", out.Error(), out.Hint()))
	}
	log.Announce("Log data will now stream in as it occurs:\n")
}

// encryptionText returns the packet cipher and the epoch at startup. The node may have received a newer epoch
// since then, which appears in the log.
func (p *process) encryptionText() string {
	if p.epoch == 0 {
		return "AES-256-GCM, no gossip key yet"
	}
	return fmt.Sprintf("AES-256-GCM, gossip key %d", p.epoch)
}
