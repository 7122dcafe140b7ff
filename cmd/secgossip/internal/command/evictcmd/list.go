package evictcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
)

// revocationListView is the JSON output of `evict --list`.
type revocationListView struct {
	Revocations []revocationView `json:"revocations"`
	TrustList   *trustListView   `json:"trust_list,omitempty"`
}

// trustListView is the trust list in force. The list holds only hashes, so the agent may lack some names.
type trustListView struct {
	IDs          []string  `json:"ids"`
	StartTime    time.Time `json:"since"`
	Nodes        []string  `json:"nodes"`
	UnnamedNodes uint32    `json:"unnamed_nodes"`
	EndedNodes   []string  `json:"ended_nodes"`
	EndedIssuers []string  `json:"ended_issuers"`
	UnnamedKeys  uint32    `json:"unnamed_keys"`
}

func (c *revokeCommand) listRevocations(ctx context.Context, s *session.Session) error {
	answer, err := s.ListRevocations(ctx, new(secgossipv1.ListRevocationsRequest))
	if err != nil {
		return err
	}
	view := revocationListView{Revocations: lists.Convert(answer.GetRevocations(), viewOfRevocation)}
	if list := answer.GetTrustList(); list != nil {
		view.TrustList = &trustListView{
			IDs: list.GetIds(), StartTime: list.GetSince().AsTime(), Nodes: append([]string{}, list.GetNodes()...),
			EndedNodes: append([]string{}, list.GetEndedNodes()...), UnnamedNodes: list.GetUnnamedNodes(),
			EndedIssuers: append([]string{}, list.GetEndedIssuers()...), UnnamedKeys: list.GetUnnamedKeys(),
		}
	}
	return c.e.PrintResult(view, view.show)
}

func (view revocationListView) show(w io.Writer) {
	header := []string{"NAME", "KIND", "VERB", "SINCE", "KEEPER", "REASON"}
	term.WriteTable(w, term.TableOf(header, view.Revocations, func(v revocationView) []string {
		since := v.IssuedAt.UTC().Format(time.RFC3339)
		return []string{
			term.SafeText(v.Name), v.Kind, term.SafeText(string(v.Verb)), since, term.SafeText(v.Keeper),
			term.SafeText(v.Reason),
		}
	}))
	list := view.TrustList
	if list == nil {
		return
	}
	fmt.Fprintf(w, "\nTrust list %s revoked all identities from before %s, except for the hosts listed below.\n",
		term.SafeText(strings.Join(list.IDs, " and ")), list.StartTime.UTC().Format(time.RFC3339))
	ended := append(
		lists.Convert(list.EndedNodes, func(name string) string { return "node " + name }),
		lists.Convert(list.EndedIssuers, func(name string) string { return "issuer " + name })...)
	fmt.Fprintf(w, "Remaining hosts: %s\n", formatListEntries(list.Nodes, list.UnnamedNodes))
	fmt.Fprintf(w, "Revoked keys: %s\n", formatListEntries(ended, list.UnnamedKeys))
}

// formatListEntries returns the names of the entries of a trust list, and the number of entries without a name.
func formatListEntries(names []string, unnamed uint32) string {
	words := lists.Convert(names, term.SafeText)
	if unnamed > 0 {
		words = append(words, fmt.Sprintf("%d that this host cannot identify", unnamed))
	}
	return cmp.Or(strings.Join(words, ", "), "none")
}
