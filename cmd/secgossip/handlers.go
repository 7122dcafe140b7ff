package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent"
	"github.com/secgossip/secgossip/internal/problem"
)

// handlerView is one handler in the JSON output of `handlers`.
type handlerView struct {
	Number         uint32     `json:"number"`
	Name           string     `json:"name"`
	Filters        []string   `json:"filters"`
	Program        string     `json:"program"`
	User           string     `json:"user"`
	EnforcedLayers []string   `json:"enforced"`
	MissingLayers  []string   `json:"missing"`
	RunningCount   uint32     `json:"running"`
	WaitingCount   uint32     `json:"waiting"`
	Runs           uint64     `json:"runs"`
	Failures       uint64     `json:"failures"`
	DroppedCount   uint64     `json:"dropped"`
	BySpare        uint64     `json:"by_spare"`
	LastRun        *time.Time `json:"last_run,omitempty"`
	DegradedReason string     `json:"degraded,omitempty"`
	// numbers of the handlers that must finish earlier events first
	WaitsFor []uint32 `json:"waits_for,omitempty"`
}

// unusedFileView is a file without effect in the JSON output of `handlers`.
type unusedFileView struct {
	Path   string `json:"path,omitempty"`
	Reason string `json:"reason"`
	Fix    string `json:"fix"`
}

func viewOfUnusedFile(f *secgossipv1.UnusedFile) unusedFileView {
	return unusedFileView{f.GetPath(), f.GetReason(), f.GetFix()}
}

func newHandlersCmd(e *env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "handlers",
		Short:   "List handlers and their status",
		Example: "  secgossip handlers",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.callWithSocket(cmd.Context(), func(ctx context.Context, s *session) error {
				answer, err := s.ListHandlers(ctx, new(secgossipv1.ListHandlersRequest))
				if err != nil {
					return err
				}
				views := convertAll(answer.GetHandlers(), viewOfHandler)
				result := map[string]any{"handlers": recordsOf(answer.GetHandlers(), viewOfHandler, lastHandlerField)}
				unused := convertAll(answer.GetUnusedFiles(), viewOfUnusedFile)
				if len(unused) > 0 {
					result["unused_files"] = unused
				}
				return e.printResult(result, func(w io.Writer) {
					e.showHandlers(w, views, e.outputWidth())
					for _, file := range unused {
						fix := e.localizeHint(problem.ParseReleasedFix(safeText(file.Fix)))
						fmt.Fprintln(w, problem.JoinFix(safeText(file.Reason), fix))
					}
				})
			})
		},
	}
	cmd.AddCommand(newRunsCmd(e), newOutcomeCmd(e))
	return cmd
}

func viewOfHandler(h *secgossipv1.Handler) handlerView {
	view := handlerView{
		Number: h.GetNumber(), Name: h.GetName(), Filters: h.GetFilters(), Program: h.GetProgram(), User: h.GetUser(),
		EnforcedLayers: []string{}, MissingLayers: []string{},
		RunningCount: h.GetRunning(), WaitingCount: h.GetWaiting(),
		Runs: h.GetRuns(), Failures: h.GetFailures(), DroppedCount: h.GetDropped(),
		DegradedReason: h.GetDegraded(), BySpare: h.GetBySpare(),
		WaitsFor: h.GetWaitsFor(),
	}
	for _, layer := range h.GetLayers() {
		if layer.GetEnforced() {
			view.EnforcedLayers = append(view.EnforcedLayers, layer.GetName())
		} else {
			view.MissingLayers = append(view.MissingLayers, layer.GetName())
		}
	}
	if last := h.GetLastRun(); last != nil {
		view.LastRun = new(last.AsTime())
	}
	return view
}

func (e *env) showHandlers(w io.Writer, views []handlerView, width int) {
	rows := [][]string{
		{"NUMBER", "NAME", "FILTERS", "PROGRAM", "USER", "RUNS", "FAILURES", "DROPPED", "RUNNING", "WAITING", "LAST RUN", "STATE"},
	}
	for _, v := range views {
		last := "never"
		if v.LastRun != nil {
			last = v.LastRun.UTC().Format(time.RFC3339)
		}
		state := "ok"
		if v.DegradedReason != "" {
			state = "degraded: " + safeText(v.DegradedReason)
		}
		filters, name := strings.Join(v.Filters, ","), v.Name
		if name == filters+"="+v.Program {
			name = "-" // the handler has no explicit name
		}
		rows = append(rows, []string{
			formatNumber(uint64(v.Number)), safeText(name), safeText(filters), safeText(v.Program), orDash(v.User),
			formatNumber(v.Runs), formatNumber(v.Failures), formatNumber(v.DroppedCount),
			formatNumber(uint64(v.RunningCount)), formatNumber(uint64(v.WaitingCount)), last, state,
		})
	}
	writeTableWithin(w, withLabels(rows, width), width)
	missing := make(map[string][]string) // handler numbers, keyed by their missing sandbox layers
	for _, v := range views {
		if len(v.WaitsFor) > 0 {
			fmt.Fprintf(w, "handler %d waits until earlier events are done by handler %s: they may write to the same files (handler-writable, writable)\n",
				v.Number, strings.Trim(fmt.Sprint(v.WaitsFor), "[]"))
		}
		if len(v.MissingLayers) > 0 {
			layers := safeText(strings.Join(v.MissingLayers, ", "))
			missing[layers] = append(missing[layers], formatNumber(uint64(v.Number)))
		}
	}
	for _, layers := range slices.Sorted(maps.Keys(missing)) {
		fmt.Fprint(w, e.hint("not enforced for handler {}: {} ({} shows why)\n", strings.Join(missing[layers], ", "),
			layers, problem.Here("secgossip info")))
	}
}

func formatNumber(n uint64) string { return strconv.FormatUint(n, 10) }

// runView is one run in the JSON output of `handlers runs`.
type runView struct {
	Begin         time.Time `json:"begin"`
	DurationMS    float64   `json:"duration_ms"`
	Handler       uint32    `json:"handler"`
	Program       string    `json:"program"`
	Event         string    `json:"event"`
	Name          string    `json:"name,omitempty"`
	EventID       string    `json:"event_id,omitempty"`
	Principal     string    `json:"principal,omitempty"`
	HasStarted    bool      `json:"started"`
	ExitCode      int32     `json:"exit_code"`
	Error         string    `json:"error,omitempty"`
	Stdout        []byte    `json:"stdout"` // base64 in JSON
	StdoutOmitted uint64    `json:"stdout_omitted,omitempty"`
	Stderr        []byte    `json:"stderr"` // base64 in JSON
	StderrOmitted uint64    `json:"stderr_omitted,omitempty"`
	Notes         []string  `json:"notes,omitempty"`
	Text          string    `json:"text,omitempty"` // first 512 bytes of the payload or the value
}

// maxRuns is the maximum number of runs that an agent returns in one call.
const maxRuns = 20

func newRunsCmd(e *env) *cobra.Command {
	var eventID, node string
	var handler, limit uint32
	cmd := &cobra.Command{
		Use:     "runs",
		Short:   "Show the latest runs of handlers",
		Example: "  secgossip handlers runs --event 6e1f0a2b4c5d6e7f8091a2b3c4d5e6f7",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if id, err := hex.DecodeString(eventID); err != nil || eventID != "" && len(id) != 16 {
				return fmt.Errorf("%w: --event %.40q: want 32 hexadecimal digits, as event prints them",
					errUsage, eventID)
			}
			if cmd.Flags().Changed("limit") && (limit == 0 || limit > maxRuns) {
				return fmt.Errorf("%w: --limit %d: 1 to %d are allowed", errUsage, limit, maxRuns)
			}
			req := &secgossipv1.ListRunsRequest{EventId: eventID, Limit: limit}
			if cmd.Flags().Changed("handler") {
				req.Handler = &handler
			}
			if node != "" {
				return e.callWith(cmd.Context(), e.connect, func(ctx context.Context, s *session) error {
					runs, err := s.runsOfHost(ctx, node, req)
					if err != nil {
						return err
					}
					return e.printRuns(runs)
				})
			}
			return e.callWithSocket(cmd.Context(), func(ctx context.Context, s *session) error {
				answer, err := s.ListRuns(ctx, req)
				if err != nil {
					return err
				}
				if len(answer.GetRuns()) == 0 && req.Handler != nil {
					if all, err := s.ListHandlers(ctx, new(secgossipv1.ListHandlersRequest)); err == nil &&
						int(handler) >= len(all.GetHandlers()) {
						e.warn("there is no handler {}: {} lists them", handler, problem.Here("secgossip handlers"))
					}
				}
				return e.printRuns(answer.GetRuns())
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&eventID, "event", "", "show only runs for the event `ID`")
	flags.StringVar(&node, "node", "", "show the runs on the host `NAME` (default: the agent's host)")
	e.completeNodeFlag(cmd, "node")
	flags.Uint32Var(&handler, "handler", 0, "show only runs of the handler `NUMBER` (default all)")
	flags.Uint32Var(&limit, "limit", maxRuns, "show at most this many runs, up to 20")
	return cmd
}

func (e *env) printRuns(runs []*secgossipv1.Run) error {
	return e.printResult(map[string]any{"runs": recordsOf(runs, viewOfRun, lastRunField)}, func(w io.Writer) {
		for _, r := range runs {
			showRun(w, viewOfRun(r))
		}
		if len(runs) == 0 {
			e.warn("no run is recorded. An agent keeps only the latest runs since its start; on that host, {} shows "+
				"the output of earlier failures", problem.OnOther("journalctl -u secgossip"))
		}
	})
}

func viewOfRun(r *secgossipv1.Run) runView {
	return runView{
		Begin: r.GetBegin().AsTime(), DurationMS: float64(r.GetDurationUs()) / 1000,
		Handler: r.GetHandler(), Program: r.GetProgram(),
		Event: r.GetKind(), Name: r.GetName(), EventID: r.GetEventId(), Principal: r.GetPrincipal(),
		HasStarted: r.GetStarted(), ExitCode: r.GetExitCode(), Error: r.GetError(),
		Stdout: r.GetStdout(), StdoutOmitted: r.GetStdoutOmitted(),
		Stderr: r.GetStderr(), StderrOmitted: r.GetStderrOmitted(),
		Notes: r.GetNotes(), Text: string(r.GetText()),
	}
}

// removedHandlerNumber is the number that package handler reports for a handler that a reload has removed.
const removedHandlerNumber = 1024

// eventText returns the event of the run in filter syntax, such as "user:deploy".
func (v runView) eventText() string {
	if v.Name != "" {
		return v.Event + ":" + v.Name
	}
	return v.Event
}

// resultText returns the error or the exit code of the run.
func (v runView) resultText() string {
	if v.Error != "" {
		return v.Error
	}
	return fmt.Sprintf("exit %d", v.ExitCode)
}

// showRun prints a summary line for a run, followed by its output.
func showRun(w io.Writer, v runView) {
	label := fmt.Sprintf("handler %d", v.Handler)
	if v.Handler == removedHandlerNumber {
		label = "removed handler"
	}
	fmt.Fprintf(w, "%s  %s  %s  %s",
		v.Begin.UTC().Format(time.RFC3339), label, safeText(v.eventText()), safeText(v.resultText()))
	if v.DurationMS > 0 { // 0 if the end time is unknown
		fmt.Fprintf(w, "  %.0f ms", v.DurationMS)
	}
	if v.EventID != "" {
		fmt.Fprintf(w, "  by %s  %s", safeText(v.Principal), safeText(v.EventID))
	}
	if v.Text != "" {
		fmt.Fprintf(w, "  for %s", shortenText(v.Text))
	}
	fmt.Fprintln(w)
	showOutput(w, "stdout", v.Stdout, v.StdoutOmitted)
	showOutput(w, "stderr", v.Stderr, v.StderrOmitted)
	for _, note := range v.Notes {
		fmt.Fprintf(w, "  %s\n", safeText(note))
	}
}

// shortenText escapes the input of a run for a terminal, and cuts a long input.
func shortenText(text string) string {
	const maxLength = 80 // fits the name of an image with its tag
	text = strings.TrimSuffix(text, "\n")
	if short := fmt.Sprintf("%.*s", maxLength, text); short != text {
		return safeText(short) + "..."
	}
	return safeText(text)
}

// showOutput prints the untrusted output of a handler, indented and escaped.
func showOutput(w io.Writer, label string, output []byte, omitted uint64) {
	if len(output) == 0 {
		return
	}
	if omitted > 0 {
		label = fmt.Sprintf("%s, %d bytes omitted in the middle", label, omitted)
	}
	fmt.Fprintf(w, "  %s:\n    %s\n",
		label, strings.ReplaceAll(outputText(strings.TrimSuffix(string(output), "\n")), "\n", "\n    "))
}

// outputText escapes each line of a handler's output for a terminal. It replaces tabs with spaces, so that
// stack traces stay readable.
func outputText(output string) string {
	escape := func(line string) string {
		return safeText(strings.ReplaceAll(strings.TrimSuffix(line, "\r"), "\t", "    "))
	}
	return strings.Join(convertAll(strings.Split(output, "\n"), escape), "\n")
}

func newReloadCmd(e *env) *cobra.Command {
	var service bool
	cmd := &cobra.Command{
		Use:     "reload",
		Short:   "Reload the agent's settings and identity",
		Example: "  secgossip reload",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if service {
				return e.reloadService(cmd.Context())
			}
			return e.callWithSocket(cmd.Context(), func(ctx context.Context, s *session) error {
				answer, err := s.Reload(ctx, new(secgossipv1.ReloadRequest))
				if err != nil {
					return err
				}
				return e.printReload(answer.GetAdded(), answer.GetRemoved(),
					answer.GetChanged(), answer.GetSettings(), answer.GetRestart())
			})
		},
	}
	cmd.Flags().BoolVar(&service, "service", false, "reload the agent of the calling systemd unit")
	return cmd
}

// reloadTimeout limits `reload --service`. It is shorter than systemd's default timeout for a reload.
const reloadTimeout = 80 * time.Second

// reloadService reloads the agent whose process ID systemd passes in $MAINPID.
func (e *env) reloadService(ctx context.Context) error {
	pid, err := strconv.Atoi(os.Getenv("MAINPID"))
	if err != nil || pid <= 1 {
		return fmt.Errorf("%w: --service is for ExecReload= of a systemd unit, which sets $MAINPID", errUsage)
	}
	ctx, cancel := context.WithTimeout(ctx, reloadTimeout)
	defer cancel()
	out, err := agent.ReloadBySignal(ctx, pid)
	if err != nil {
		return err
	}
	return e.printReload(out.Handlers.Added, out.Handlers.Removed, out.Handlers.Changed, out.Settings, out.Restart)
}

// printReload prints the handlers and settings that a reload has changed.
func (e *env) printReload(added, removed, changed, settings, restart []string) error {
	rows := []reloadRow{
		{"handler added", added}, {"handler removed", removed}, {"handler changed", changed},
		{"setting changed", settings}, {"needs a restart", restart},
	}
	e.recordChange("the settings were read again")
	view := map[string][]string{}
	for i, key := range []string{"added", "removed", "changed", "settings", "restart"} {
		view[key] = append([]string{}, rows[i].names...)
	}
	return e.printResult(view, func(w io.Writer) { showReload(w, rows) })
}

type reloadRow struct {
	change string
	names  []string
}

func showReload(w io.Writer, rows []reloadRow) {
	nothing := true
	for _, row := range rows {
		for _, name := range row.names {
			fmt.Fprintf(w, "%s: %s\n", row.change, safeText(name))
			nothing = false
		}
	}
	if nothing {
		fmt.Fprintln(w, "Reloaded: everything is as it was")
	}
}
