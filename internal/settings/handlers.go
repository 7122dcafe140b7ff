package settings

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/scalar"
)

// HandlerSettings holds one entry of the handlers list in a settings file. Empty fields default to the global
// handler settings.
type HandlerSettings struct {
	Name        string   `yaml:"name"`
	On          []string `yaml:"on"`
	Run         string   `yaml:"run"`
	User        string   `yaml:"user"`
	Groups      string   `yaml:"groups"`
	Home        string   `yaml:"home"`
	Writable    []string `yaml:"writable"`
	Readable    []string `yaml:"readable"`
	Network     string   `yaml:"network"`
	Client      string   `yaml:"client"`
	Actions     []string `yaml:"actions"`
	Timeout     string   `yaml:"timeout"`
	Concurrency string   `yaml:"concurrency"`
	Queue       string   `yaml:"queue"`
	Memory      string   `yaml:"memory"`
	Processes   string   `yaml:"processes"`
	OpenFiles   string   `yaml:"open-files"`
	FileSize    string   `yaml:"file-size"`
	ScratchSize string   `yaml:"scratch-size"`
	Input       string   `yaml:"input"`
	Idempotent  string   `yaml:"idempotent"`
	Sandbox     string   `yaml:"sandbox"`

	Places Locations `yaml:"-" json:"-"`
}

// maxHandlerName limits the length of a handler name in bytes, because tables show the name.
const maxHandlerName = 64

// toSpec validates the settings of a handler and converts them to a handler.Spec. actions contains the
// actions that the handler may refer to. toSpec returns all problems, in which label identifies the handler.
func (s HandlerSettings) toSpec(label string, actions map[string]string) (handler.Spec, []error) {
	spec := handler.Spec{Name: s.Name, Program: s.Run}
	own := handler.Settings{
		User: s.User, Client: s.Client,
		Writable: splitEntries(s.Writable, scalar.SplitPaths), Readable: splitEntries(s.Readable, scalar.SplitPaths),
		Input: handler.Input(scalar.Fold(s.Input)), Sandbox: handler.Sandbox(scalar.Fold(s.Sandbox)),
	}
	var problems []error
	note := func(key string, err error) {
		if err != nil {
			problems = append(problems, fmt.Errorf("%s%s: %s: %w", s.Places.errorPrefix(key, ""), label, key, err))
		}
	}
	switch {
	case s.Run == "":
		note("run", errors.New("names no program"))
	case strings.ContainsRune(s.Run, 0):
		note("run", errors.New("a path cannot hold a zero byte"))
	}
	if len(s.Name) > maxHandlerName || strings.ContainsFunc(s.Name, func(r rune) bool { return r <= ' ' || r > '~' }) {
		note("name", fmt.Errorf("%q: want up to %d letters, digits and signs of ASCII without spaces", s.Name, maxHandlerName))
	}
	if len(s.On) == 0 {
		s.On = []string{"*"}
	}
	for _, text := range splitEntries(s.On, scalar.SplitWords) {
		kind, name, found := strings.Cut(text, ":")
		if kind = scalar.Fold(kind); found {
			kind += ":" + name
		}
		filter, err := handler.ParseFilter(kind)
		note("on", err)
		spec.Filters = append(spec.Filters, filter)
	}
	for _, name := range splitEntries(s.Actions, scalar.SplitWords) {
		line, ok := actions[name]
		if !ok {
			note("actions", fmt.Errorf("%q: there is no such action; name its command in `actions` of the file, at the same level as `handlers`", name))
			continue
		}
		if own.Actions == nil {
			own.Actions = make(map[string]string)
		}
		own.Actions[name] = line
	}
	for _, path := range own.Writable {
		note("writable", checkPath(path))
	}
	for _, path := range own.Readable {
		note("readable", checkPath(path))
	}
	if own.Client != "" {
		note("client", checkPath(own.Client))
	}
	var err error
	own.Timeout, err = parseOptional(s.Timeout, parseTimeout)
	note("timeout", err)
	own.Network, err = parseOptional(s.Network, scalar.ParseYes)
	note("network", err)
	own.Groups, err = parseOptional(s.Groups, scalar.ParseYes)
	note("groups", err)
	own.Home, err = parseOptional(s.Home, scalar.ParseYes)
	note("home", err)
	own.Idempotent, err = parseOptional(s.Idempotent, scalar.ParseYes)
	note("idempotent", err)
	own.Concurrency, err = parseOptional(s.Concurrency, parseCount)
	note("concurrency", err)
	own.Queue, err = parseOptional(s.Queue, parseCount)
	note("queue", err)
	own.Processes, err = parseOptional(s.Processes, parseCount)
	note("processes", err)
	own.Memory, err = parseOptional(s.Memory, scalar.ParseSize)
	note("memory", err)
	own.FileSize, err = parseOptional(s.FileSize, scalar.ParseSize)
	note("file-size", err)
	own.OpenFiles, err = parseOptional(s.OpenFiles, parseCount)
	note("open-files", err)
	own.ScratchSize, err = parseOptional(s.ScratchSize, scalar.ParseSize)
	note("scratch-size", err)
	for _, problem := range splitErrors(own.Check()) {
		key, _, _ := strings.Cut(problem.Error(), " ")
		problems = append(problems, fmt.Errorf("%s%s: %w", s.Places.errorPrefix(key, ""), label, problem))
	}
	spec.Settings = own
	return spec, problems
}

// CheckFilters reports each handler with an empty `on` or an empty event name. Such a handler runs for all events or
// names, but the usual cause is a template with an unset variable. Earlier releases accepted these settings, so the agent
// starts with a warning.
func (s Settings) CheckFilters() error {
	var problems []error
	for i, own := range s.Handlers {
		place := fmt.Sprintf("%shandlers: number %d: on", own.Places.errorPrefix("on", ""), i+1)
		if own.On != nil && len(own.On) == 0 {
			problems = append(problems, fmt.Errorf(`%s: the list is empty; name the events, or write "*" for all`, place))
		}
		for _, text := range splitEntries(own.On, scalar.SplitWords) {
			if kind, isCut := strings.CutSuffix(text, ":"); isCut && !strings.Contains(kind, ":") {
				problems = append(problems, fmt.Errorf("%s: %q has no name after the colon; write %s for all names", place, text, kind))
			}
		}
	}
	return errors.Join(problems...)
}

// parseOptional parses text with read. For an empty text it returns the zero value, which selects the
// default.
func parseOptional[T any](text string, read func(string) (T, error)) (got T, err error) {
	if text == "" {
		return got, nil
	}
	return read(text)
}

// parseCount parses a positive integer.
func parseCount(s string) (int, error) {
	n, err := scalar.ParseNumber(s)
	if err == nil && n == 0 {
		err = fmt.Errorf("%q: want a number from 1 up", s)
	}
	return n, err
}

// ForHandlers returns the default settings for all handlers.
func (s Settings) ForHandlers(timeout time.Duration) handler.Settings {
	return handler.Settings{
		User:     s.HandlerUser,
		Writable: s.HandlerWritable,
		Timeout:  timeout,
		Sandbox:  handler.Sandbox(s.HandlerSandbox),
	}
}

// HandlersText describes the number of handlers, their user and their sandbox, for the banner.
func (s Settings) HandlersText(plan Plan) string {
	user := "the agent's own user"
	if os.Geteuid() == 0 {
		user = fmt.Sprintf("user '%s'", cmp.Or(s.HandlerUser, DefaultHandlerUser))
		if slices.ContainsFunc(plan.Handlers, func(s handler.Spec) bool { return s.Settings.User != "" }) {
			user += " or one of their own"
		}
	}
	if len(plan.Handlers) == 0 {
		return "none"
	}
	return fmt.Sprintf("%d, as %s, sandbox %s", len(plan.Handlers), user, s.HandlerSandbox)
}
