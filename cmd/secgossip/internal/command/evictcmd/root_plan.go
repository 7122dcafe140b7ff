package evictcmd

import (
	"fmt"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/pkiflag"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/identity/rootplan"
)

// showPlan prints the items that the root key will sign. Call it before the prompt for the passphrase.
func showPlan(e *cli.Env, host *via.Host, lines []rootplan.Line) {
	fmt.Fprintf(e.Stderr, "The root key will sign this plan. %s supplied the records as host %s, "+
		"and may have omitted some. The dates in those records cannot be verified.\n"+
		"If that login does not belong to %[2]s, stop and specify another host with --via.\n",
		host.Destination, host.Membership.Node)
	header := []string{"PLAN", "KIND", "NAME", "KEY", "SIGNATURE"}
	term.WriteTable(e.Stderr, term.TableOf(header, lines, func(line rootplan.Line) []string {
		key, signature := "any", "NOT VERIFIED"
		if line.Key != [32]byte{} {
			key = pkiflag.Fingerprint(line.Key[:])[:16]
		}
		if line.IsVerified {
			signature = "verified"
		}
		return []string{string(line.Action), line.Kind, term.SafeText(line.Name), key, signature}
	}))
}
