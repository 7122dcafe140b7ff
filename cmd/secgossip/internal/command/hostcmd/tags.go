package hostcmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/rpcauth"
)

// NewTagsCmd returns the command `tags`.
func NewTagsCmd(e *cli.Env) *cobra.Command {
	var set, deleted []string
	cmd := &cobra.Command{
		Use:   "tags",
		Short: "Change the tags of the agent's host",
		Example: `  # On a host, set one tag and delete another
  secgossip tags --set role=web --delete canary`,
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
			if err := e.CheckHostOfTags(); err != nil {
				return err
			}
			return e.CallAgent(cmd.Context(), func(ctx context.Context, s *session.Session) error {
				e.AnnounceHost(s, "changing the tags of")
				warnOfMissingTags(ctx, e, s, deleted)
				answer, err := s.UpdateTags(ctx, &secgossipv1.UpdateTagsRequest{Set: tags, Delete: deleted})
				if err != nil {
					return err
				}
				e.RecordChange("the tags were changed")
				currentTags := cluster.OrEmpty(answer.GetTags())
				return e.PrintResult(map[string]map[string]string{"tags": currentTags}, func(w io.Writer) {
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

// warnOfMissingTags warns about tags to delete that the node does not have, if the client may read the tags.
func warnOfMissingTags(ctx context.Context, e *cli.Env, s *session.Session, names []string) {
	if len(names) == 0 || !s.IsGranted(rpcauth.MembersRead) {
		return
	}
	info, err := s.GetInfo(ctx, new(secgossipv1.GetInfoRequest))
	if err != nil {
		return // the following UpdateTags call reports the error
	}
	tags := info.GetSections()["tags"].GetValues()
	for _, name := range names {
		if _, has := tags[name]; !has {
			e.Warn(fmt.Sprintf("the host has no tag %.64q", name))
		}
	}
}
