package hostcmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/agent"
)

// NewReloadCmd returns the command `reload`.
func NewReloadCmd(e *cli.Env) *cobra.Command {
	var service bool
	cmd := &cobra.Command{
		Use:   "reload",
		Short: "Reload the agent's settings and identity",
		Example: `  # Apply the settings that you have edited
  secgossip reload`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if service {
				return reloadService(cmd.Context(), e)
			}
			return e.CallWithSocket(cmd.Context(), func(ctx context.Context, s *session.Session) error {
				e.AnnounceHost(s, "reloading")
				answer, err := s.Reload(ctx, new(secgossipv1.ReloadRequest))
				if err != nil {
					return err
				}
				if slices.Contains(answer.GetSettings(), "rotate-every") {
					keys, err := s.ListKeys(ctx, new(secgossipv1.ListKeysRequest))
					if err == nil && !keys.GetIsKeeper() {
						e.Warn(intervalWithoutEffect)
					}
				}
				ShowNotes(e, answer.GetNotes())
				return printReload(e, answer.GetAdded(), answer.GetRemoved(),
					answer.GetChanged(), answer.GetSettings(), answer.GetRestart())
			})
		},
	}
	cmd.Flags().BoolVar(&service, "service", false, "reload the agent of the calling systemd unit")
	return cmd
}

// ShowNotes prints the notes of an agent about its reloaded settings.
func ShowNotes(e *cli.Env, notes []string) {
	for _, note := range notes {
		e.Warn("note: {}", term.SafeText(note))
	}
}

// reloadTimeout limits `reload --service`. It is shorter than systemd's default timeout for a reload.
const reloadTimeout = 80 * time.Second

// reloadService reloads the agent whose process ID systemd passes in $MAINPID.
func reloadService(ctx context.Context, e *cli.Env) error {
	pid, err := strconv.Atoi(os.Getenv("MAINPID"))
	if err != nil || pid <= 1 {
		return fmt.Errorf("%w: --service requires $MAINPID; use it in a systemd unit's ExecReload=", session.ErrUsage)
	}
	ctx, cancel := context.WithTimeout(ctx, reloadTimeout)
	defer cancel()
	out, err := agent.ReloadBySignal(ctx, pid)
	if err != nil {
		return err
	}
	return printReload(e, out.Handlers.Added, out.Handlers.Removed, out.Handlers.Changed, out.Settings, out.Restart)
}

// printReload prints the handlers and settings that a reload has changed.
func printReload(e *cli.Env, added, removed, changed, settings, restart []string) error {
	rows := []reloadRow{
		{"job added", added}, {"job removed", removed}, {"job changed", changed},
		{"setting changed", settings}, {"needs a restart", restart},
	}
	e.RecordChange("the settings were reloaded")
	view := map[string][]string{}
	for i, key := range []string{"added", "removed", "changed", "settings", "restart"} {
		view[key] = append([]string{}, rows[i].names...)
	}
	return e.PrintResult(view, func(w io.Writer) { showReload(w, rows) })
}

type reloadRow struct {
	change string
	names  []string
}

func showReload(w io.Writer, rows []reloadRow) {
	nothing := true
	for _, row := range rows {
		for _, name := range row.names {
			fmt.Fprintf(w, "%s: %s\n", row.change, term.SafeText(name))
			nothing = false
		}
	}
	if nothing {
		fmt.Fprintln(w, "Reloaded: no changes")
	}
}
