package runner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/settings"
)

// ReloadResult lists the changes of a reload.
type ReloadResult struct {
	Handlers handler.Changes
	Settings []string // keys of the applied agent settings, such as tag or log-level
	Restart  []string // settings that have changed but need a restart
}

// ErrUnchanged is returned if a reload was refused and the old settings stay in use.
var ErrUnchanged = errors.New("nothing was changed")

// These are the time limits of the network process for the two phases of a reload. The apply phase also
// announces new tags to the cluster. Each phase normally takes at most a few seconds.
const (
	checkTimeout = 10 * time.Second
	applyTimeout = 20 * time.Second
)

// bySignal is the request id of a reload that no client waits for.
const bySignal = 0

// queueReload queues a reload with the request id ask. It returns false if the queue is full.
func (r *Runner) queueReload(ask uint64) bool {
	select {
	case r.reloads <- ask:
		return true
	default:
		return false
	}
}

// serveReloads performs the queued reloads and applies changes in the folder of handlers until ctx ends.
func (r *Runner) serveReloads(ctx context.Context, l *link.Link) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.folder.changeCh:
			if err := r.updateFolder(l); err != nil && !errors.Is(err, link.ErrClosed) && !errors.Is(err, handler.ErrClosed) {
				r.logger.Error("cannot use the changed folder of handlers", "error", err)
			}
		case ask := <-r.reloads:
			r.manager.NotifyReloading()
			done := recordReload()
			out, err := r.reloadBoth(ctx, l)
			out.logChanges(r.logger)
			if err := done(out, err); err != nil {
				r.logger.Warn("cannot record the outcome of the reload for the service manager", "error", err)
			}
			r.manager.NotifyReloaded()
			if r.health.Load() != nil { // during startup, keep the status that shows the wait
				r.manager.Status(r.statusLine())
			}
			if ask == bySignal {
				continue
			}
			if err := l.Send(out.toMessage(ask, err)); err != nil && !errors.Is(err, link.ErrClosed) {
				r.logger.Error("cannot answer the reload request", "error", err)
			}
		}
	}
}

// lateReload remembers a reload that was requested during startup, for example while the agent waits for an
// address.
type lateReload struct {
	mu          sync.Mutex
	hasStarted  bool // the agent has started
	isRequested bool
}

// deferReload schedules a reload for the end of startup. It returns false if the agent has already started.
func (r *Runner) deferReload() bool {
	r.deferredReload.mu.Lock()
	defer r.deferredReload.mu.Unlock()
	r.deferredReload.isRequested = !r.deferredReload.hasStarted
	return r.deferredReload.isRequested
}

// runDeferredReload marks the end of startup and queues the deferred reload, if there is any.
func (r *Runner) runDeferredReload() {
	r.deferredReload.mu.Lock()
	defer r.deferredReload.mu.Unlock()
	if r.deferredReload.hasStarted = true; r.deferredReload.isRequested {
		r.deferredReload.isRequested = false
		r.queueReload(bySignal) // if the queue is full, a reload is pending anyway
	}
}

// reloadBoth reads the settings, the node's identity and the trusted roots again, for both processes. It also opens the
// issuing key of a new keeper. If a process refuses any part, nothing changes.
func (r *Runner) reloadBoth(ctx context.Context, l *link.Link) (ReloadResult, error) {
	unchanged := func(what string, err error) (ReloadResult, error) {
		if what == "settings" {
			r.refusedSettings.Store(&err)
		}
		r.logger.Error(what+" not reloaded: the agent goes on as before", "error", err)
		return ReloadResult{}, fmt.Errorf("%w: %w", ErrUnchanged, err)
	}
	settings := *r.currentSettings.Load()
	if r.rereadSettings != nil {
		var err error
		if settings, err = r.rereadSettings(); err != nil {
			return unchanged("settings", err)
		}
	}
	plan, err := settings.Plan()
	if err != nil {
		return unchanged("settings", err)
	}
	plan.Handlers = withFolderHandlers(r.home, settings, plan)
	if err := errors.Join(r.host.CheckDescriptors(plan.RunsAtOnce()), r.account.checkDistinctFromHandlers(settings, plan)); err != nil {
		return unchanged("settings", err)
	}
	files, err := r.home.ReadFiles(r.stateDir)
	if err != nil {
		return unchanged("identity", err)
	}
	use, err := r.publicIdentity.Reread(r.home, files, time.Now())
	if err != nil {
		return unchanged("identity", err)
	}
	text, err := encodeNetworkSettings(settings)
	if err != nil {
		return unchanged("settings", err)
	}
	number := r.exchange.nextReload()
	m, err := r.exchange.request(ctx, l, checkTimeout, &link.CheckReload{
		Number: number, Settings: text, Bundle: files.Bundle, Certificate: files.Certificate, Credential: files.Credential,
	})
	if answer, ok := m.(*link.CheckResult); err == nil && (!ok || answer.Problem != "") {
		err = errInvalidMessage
		if ok {
			err = &home.Problem{Err: errors.New(answer.Problem), Next: answer.Hint}
		}
	}
	if errors.Is(err, errNoReply) && r.deferReload() {
		err = errors.New("the agent is still starting: it reads them again as soon as it runs")
	}
	if err != nil {
		return unchanged("identity", errors.Join(err, l.Send(&link.ApplyReload{Number: number})))
	}
	// This is the last step that can refuse the reload. Nothing has changed before it.
	changes, err := r.handlers.Reload(plan.Handlers, settings.ForHandlers(plan.Timeout))
	if err != nil {
		return unchanged("settings", errors.Join(settings.AddFileAndLine(handlerError(err)), l.Send(&link.ApplyReload{Number: number})))
	}
	out := ReloadResult{Handlers: changes, Restart: settingsNeedingRestart(r.settings, settings)}
	r.level.Set(plan.Level)
	r.currentSettings.Store(&settings)
	r.refusedSettings.Store(nil)
	problems := []error{use(), sendEventFilter(l, plan.Handlers)}
	// If the reload makes this host a keeper, load the issuing key before the network process announces the role.
	r.issuer.openIssuer()
	m, err = r.exchange.request(ctx, l, applyTimeout, &link.ApplyReload{Number: number, Use: true})
	answer, ok := m.(*link.ApplyResult)
	switch {
	case err != nil:
	case !ok:
		err = errInvalidMessage
	default:
		out.Settings = answer.Settings
		if answer.Problem != "" {
			err = errors.New(answer.Problem)
		}
	}
	if err = errors.Join(append(problems, err)...); err != nil {
		r.logger.Error("the reload is incomplete: run it again", "error", err)
	}
	return out, err
}

// logChanges logs the changed handlers and settings.
func (r ReloadResult) logChanges(logger *slog.Logger) {
	for _, change := range []struct {
		what  string
		names []string
	}{{"handler added", r.Handlers.Added}, {"handler removed", r.Handlers.Removed}, {"handler changed", r.Handlers.Changed}} {
		for _, name := range change.names {
			logger.Info(change.what, "handler", name)
		}
	}
	if len(r.Settings) > 0 {
		logger.Info("settings changed", "settings", strings.Join(r.Settings, " "))
	}
	if len(r.Restart) > 0 {
		logger.Warn("changed settings need a restart", "settings", strings.Join(r.Restart, " "))
	}
}

// toMessage returns the reply for the client that requested the reload.
func (r ReloadResult) toMessage(ask uint64, err error) *link.ReloadResult {
	m := &link.ReloadResult{
		RequestID: ask, Added: link.Names(r.Handlers.Added), Removed: link.Names(r.Handlers.Removed), Changed: link.Names(r.Handlers.Changed),
		Settings: r.Settings, Restart: r.Restart,
	}
	if err != nil {
		m.Problem = link.Text(err.Error(), link.MaxText)
	}
	return m
}

// reloadableFields are the fields of settings.Settings that a reload applies.
var reloadableFields = []string{
	"Tags", "LogLevel", "EventHandlers", "HandlerWritable", "HandlerNetwork", "HandlerUser", "HandlerGroups", "HandlerHome",
	"HandlerTimeout", "HandlerSandbox", "Handlers", "Actions",
	"LeaveOnTerminate", "SkipLeaveOnInterrupt",
}

// settingsNeedingRestart returns the keys of the changed settings that a reload cannot apply.
func settingsNeedingRestart(before, now settings.Settings) (keys []string) {
	x, y := reflect.ValueOf(before), reflect.ValueOf(now)
	for i := range x.NumField() {
		field := x.Type().Field(i)
		if field.Tag.Get("yaml") == "-" || slices.Contains(reloadableFields, field.Name) || x.Field(i).Kind() == reflect.Slice && x.Field(i).Len()+y.Field(i).Len() == 0 {
			continue
		}
		if !reflect.DeepEqual(x.Field(i).Interface(), y.Field(i).Interface()) {
			keys = append(keys, field.Tag.Get("yaml"))
		}
	}
	return keys
}
