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
)

// NewInfoCmd returns the command `info`.
func NewInfoCmd(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "info",
		Short: "Show agent statistics",
		Example: `  # Print the statistics for a script
  secgossip info --json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.CallAgentOrSnapshot(cmd.Context(), func(ctx context.Context, s *session.Session) error {
				e.AnnounceShownHost(s)
				answer, err := s.GetInfo(ctx, new(secgossipv1.GetInfoRequest))
				if err != nil {
					return err
				}
				sections := make(map[string]map[string]string)
				for name, section := range answer.GetSections() {
					sections[name] = cluster.OrEmpty(section.GetValues())
				}
				return e.PrintResult(sections, func(w io.Writer) {
					for _, name := range slices.Sorted(maps.Keys(sections)) {
						fmt.Fprintf(w, "%s:\n", term.SafeText(name))
						for _, key := range slices.Sorted(maps.Keys(sections[name])) {
							fmt.Fprintf(w, "\t%s = %s\n", term.SafeText(key), term.SafeText(sections[name][key]))
						}
					}
				})
			})
		},
	}
}
