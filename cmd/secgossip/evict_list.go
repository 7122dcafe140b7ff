package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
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

func (e *env) listRevocations(ctx context.Context, s *session) error {
	answer, err := s.ListRevocations(ctx, new(secgossipv1.ListRevocationsRequest))
	if err != nil {
		return err
	}
	view := revocationListView{Revocations: convertAll(answer.GetRevocations(), viewOfRevocation)}
	if list := answer.GetTrustList(); list != nil {
		view.TrustList = &trustListView{
			IDs: list.GetIds(), StartTime: list.GetSince().AsTime(), Nodes: append([]string{}, list.GetNodes()...),
			EndedNodes: append([]string{}, list.GetEndedNodes()...), UnnamedNodes: list.GetUnnamedNodes(),
			EndedIssuers: append([]string{}, list.GetEndedIssuers()...), UnnamedKeys: list.GetUnnamedKeys(),
		}
	}
	return e.printResult(view, view.show)
}

func (view revocationListView) show(w io.Writer) {
	header := []string{"NAME", "KIND", "VERB", "SINCE", "KEEPER", "REASON"}
	writeTable(w, tableOf(header, view.Revocations, func(v revocationView) []string {
		since := v.IssuedAt.UTC().Format(time.RFC3339)
		return []string{safeText(v.Name), v.Kind, safeText(v.Verb), since, safeText(v.Keeper), safeText(v.Reason)}
	}))
	list := view.TrustList
	if list == nil {
		return
	}
	fmt.Fprintf(w, "\nTrust list %s has ended all identities from before %s, except the nodes that stay.\n",
		safeText(strings.Join(list.IDs, " and ")), list.StartTime.UTC().Format(time.RFC3339))
	ended := append(
		convertAll(list.EndedNodes, func(name string) string { return "node " + name }),
		convertAll(list.EndedIssuers, func(name string) string { return "issuer " + name })...)
	fmt.Fprintf(w, "Nodes that stay: %s\n", formatListEntries(list.Nodes, list.UnnamedNodes))
	fmt.Fprintf(w, "Keys that ended: %s\n", formatListEntries(ended, list.UnnamedKeys))
}

// formatListEntries returns the names of the entries of a trust list, and the number of entries without a name.
func formatListEntries(names []string, unnamed uint32) string {
	words := convertAll(names, safeText)
	if unnamed > 0 {
		words = append(words, fmt.Sprintf("%d without a name on this host", unnamed))
	}
	return cmp.Or(strings.Join(words, ", "), "none")
}
