package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
)

func newTagsCmd(e *env) *cobra.Command {
	var set, deleted []string
	cmd := &cobra.Command{
		Use:     "tags",
		Short:   "Change the tags of the agent's host",
		Example: "  secgossip tags --set role=web --delete canary",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(set)+len(deleted) == 0 {
				return fmt.Errorf("%w: nothing to change: use --set or --delete", session.ErrUsage)
			}
			tags, err := parseTags("--set", set)
			if err != nil {
				return fmt.Errorf("%w: %w", session.ErrUsage, err)
			}
			for i, name := range deleted {
				if deleted[i], err = scalar.ParseText(name); err != nil {
					return fmt.Errorf("%w: --delete %w", session.ErrUsage, err)
				}
			}
			if home, err := e.home(); err == nil && home.HasNodeAlone() {
				e.warn("this host has no client, so change the setting `tag` in config.yaml, and run {}",
					problem.Here("secgossip reload"))
			}
			return e.callAgent(cmd.Context(), func(ctx context.Context, s *session.Session) error {
				e.announceHost(s, "changing the tags of")
				e.warnOfMissingTags(ctx, s, deleted)
				answer, err := s.UpdateTags(ctx, &secgossipv1.UpdateTagsRequest{Set: tags, Delete: deleted})
				if err != nil {
					return err
				}
				e.recordChange("the tags were changed")
				currentTags := cluster.OrEmpty(answer.GetTags())
				return e.printResult(map[string]map[string]string{"tags": currentTags}, func(w io.Writer) {
					fmt.Fprintln(w, "Successfully updated agent tags")
					for _, name := range slices.Sorted(maps.Keys(currentTags)) {
						fmt.Fprintf(w, "    %s = %s\n", term.SafeText(name), term.SafeText(currentTags[name]))
					}
				})
			})
		},
	}
	cmd.Flags().StringArrayVar(&set, "set", nil, "set the tag `NAME=VALUE`; repeatable")
	cmd.Flags().StringArrayVar(&deleted, "delete", nil, "delete the tag `NAME`; repeatable")
	return cmd
}
