package settings

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/discover"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/logs"
	"github.com/secgossip/secgossip/internal/metrics"
	"github.com/secgossip/secgossip/internal/pattern"
	"github.com/secgossip/secgossip/internal/scalar"
	"github.com/secgossip/secgossip/secgossip"
)

// Plan holds the parsed and validated values of Settings.
type Plan struct {
	Bind      netip.AddrPort
	IPv4First bool             // bind has no host part; see secgossip.Config
	Advertise []netip.AddrPort // port 0 means the port of Bind
	RPC       netip.AddrPort
	Profile   secgossip.Profile
	Level     slog.Level
	Handlers  []handler.Spec
	Providers []string // exec: targets of join and retry-join; both processes refer to them by index
	Rotate    time.Duration
	Timeout   time.Duration

	RetryInterval    time.Duration
	RetryMax         int // 0 means no limit
	ReconnectTimeout time.Duration
	TombstoneTimeout time.Duration

	MetricsNetwork, MetricsAddr string // empty if metrics are off
}

// RunsAtOnce returns the maximum number of handler and provider processes that can run at the same time.
func (p Plan) RunsAtOnce() (count int) {
	count = len(p.Providers)
	for _, spec := range p.Handlers {
		count += max(1, spec.Settings.Concurrency)
	}
	return count
}

// RPCFromHere returns the address at which local clients reach the agent.
func (p Plan) RPCFromHere() string { return localAddress(p.RPC) }

// Check returns all problems of the settings in one error. It does not inspect the host, so a missing program
// or a port in use is detected only at startup.
func (s Settings) Check() error {
	_, err := s.Plan()
	return err
}

// Plan validates and parses the settings. The error joins all problems, and the plan then holds the valid
// part.
func (s Settings) Plan() (Plan, error) {
	var p Plan
	var problems []error
	noteEntry := func(key, entry string, err error) {
		if err != nil {
			problems = append(problems, fmt.Errorf("%s%s: %w", s.Places.errorPrefix(key, entry), key, err))
		}
	}
	note := func(key string, err error) { noteEntry(key, "", err) }
	noteOwn := func(key string, err error) { // for errors that already name the setting
		place := s.Places.errorPrefix(key, "")
		if err == nil || place == "" {
			problems = append(problems, err)
			return
		}
		for line := range strings.SplitSeq(err.Error(), "\n") {
			problems = append(problems, errors.New(place+line))
		}
	}
	if err := s.checkCounts(); err != nil {
		return p, err
	}
	var err error
	p.Bind, p.IPv4First, err = parseListen(s.Bind, defaultPort)
	note("bind", err)
	p.RPC, _, err = parseListen(s.RPCAddr, defaultRPCPort)
	note("rpc-addr", err)
	if s.MetricsAddr != "" {
		p.MetricsNetwork, p.MetricsAddr, err = metrics.ParseAddr(s.MetricsAddr)
		note("metrics-addr", err)
	}
	for _, a := range s.Advertise {
		at, err := parseAdvertise(a)
		noteEntry("advertise", a, err)
		p.Advertise = append(p.Advertise, at)
	}
	noteOwn("advertise", secgossip.CheckAdvertise(p.AdvertisedAddresses()))
	if s.Profile != "" {
		p.Profile, err = secgossip.ParseProfile(s.Profile)
		noteOwn("profile", err)
	}
	p.Level, err = ParseLevel(s.LogLevel)
	note("log-level", err)
	if s.LogFormat != logs.Text && s.LogFormat != logs.JSON {
		note("log-format", fmt.Errorf("%q: want %s or %s", s.LogFormat, logs.Text, logs.JSON))
	}
	noteOwn("tag", secgossip.CheckTags(s.Tags))
	for _, text := range s.EventHandlers {
		spec, err := handler.ParseSpec(text)
		if err == nil && secondHandlerPattern().MatchString(spec.Program) {
			err = fmt.Errorf("%q: it looks like several handlers in one text; write a list, with each on a line of its own after a dash", text)
		}
		noteEntry("event-handler", text, err)
		if err == nil {
			spec.Settings.Network, spec.Settings.Groups, spec.Settings.Home = s.HandlerNetwork, s.HandlerGroups, s.HandlerHome
			p.Handlers = append(p.Handlers, spec)
		}
	}
	noteOwn("actions", handler.Settings{Actions: s.Actions}.Check())
	named := make(map[string]bool)
	for i, own := range s.Handlers {
		what := fmt.Sprintf("handlers: number %d", i+1)
		if own.Name != "" {
			what = fmt.Sprintf("handlers: %q", own.Name)
		}
		if own.Network == "" && s.HandlerNetwork {
			own.Network = "yes"
		}
		if own.Groups == "" && s.HandlerGroups {
			own.Groups = "yes"
		}
		if own.Home == "" && s.HandlerHome {
			own.Home = "yes"
		}
		spec, wrong := own.toSpec(what, s.Actions)
		if own.Name != "" && named[own.Name] {
			wrong = append(wrong, fmt.Errorf("%s%s: two handlers have that name", own.Places.errorPrefix("name", ""), what))
		}
		problems = append(problems, wrong...)
		named[own.Name] = true
		if len(wrong) == 0 {
			p.Handlers = append(p.Handlers, spec)
		}
	}
	for _, path := range s.HandlerWritable {
		noteEntry("handler-writable", path, checkPath(path))
	}
	p.Rotate, err = parseRotateEvery(s.RotateEvery)
	note("rotate-every", err)
	p.Timeout, err = parseTimeout(s.HandlerTimeout)
	note("handler-timeout", err)
	if s.HandlerSandbox != string(handler.Strict) && s.HandlerSandbox != string(handler.Reduced) {
		note("handler-sandbox", fmt.Errorf("%q: use %s or %s", s.HandlerSandbox, string(handler.Strict), string(handler.Reduced)))
	}
	if s.StateDir != "" && !filepath.IsAbs(s.StateDir) {
		note("state-dir", fmt.Errorf("%q: want an absolute path, since commands read it too", s.StateDir))
	}
	if s.Keyring != keyringDisk && s.Keyring != KeyringMemory {
		note("keyring", fmt.Errorf("%q: use %s or %s", s.Keyring, keyringDisk, KeyringMemory))
	}
	for _, place := range s.Join {
		noteEntry("join", place, discover.CheckTarget(place))
	}
	for _, place := range s.RetryJoin {
		noteEntry("retry-join", place, discover.CheckTarget(place))
	}
	if p.Providers = s.providerPrograms(); len(p.Providers) > link.MaxProviders {
		note("retry-join", fmt.Errorf("%d programs to ask for addresses: at most %d", len(p.Providers), link.MaxProviders))
	}
	if s.Discover != "" {
		note("discover", discover.CheckNeighbours(s.Discover))
	} else if s.MDNSIface != "" {
		note("mdns-iface", errors.New("it has no effect without discover"))
	}
	p.RetryInterval, err = parseBetween(s.RetryInterval, time.Second, time.Hour)
	note("retry-interval", err)
	if p.RetryMax = s.RetryMax; p.RetryMax < 0 {
		note("retry-max", fmt.Errorf("%d: 1 or more, or 0 for no limit", p.RetryMax))
	}
	p.ReconnectTimeout, err = parseBetween(s.ReconnectTimeout, secgossip.MinReap, secgossip.MaxReap)
	note("reconnect-timeout", err)
	p.TombstoneTimeout, err = parseBetween(s.TombstoneTimeout, secgossip.MinReap, secgossip.MaxReap)
	note("tombstone-timeout", err)
	noteOwn("unlock-passphrase-file", s.Unlock().Check())
	note("retry-join", s.checkSize())
	return p, errors.Join(problems...)
}

// secondHandlerPattern matches a second handler specification after the program of the first.
var secondHandlerPattern = pattern.New(`[,;]\s+(user|query|member-[a-z]+|epoch|\*)(:[^\s=]*)?\s*=\s*[/~]`)

// checkPath returns an error for a path that begins with ~, which only a shell expands. It also rejects an
// empty path, which would mean the agent's working directory.
func checkPath(path string) error {
	if scalar.Trim(path) == "" {
		return fmt.Errorf("%q: an empty path; name a file or folder, or remove the entry", path)
	}
	if strings.HasPrefix(path, "~") {
		return fmt.Errorf("%q: only a shell expands ~; write an absolute path", path)
	}
	return nil
}

// maxList limits the entries of a list or map. It equals the maximum number of handlers, and also bounds the
// addresses that a join tries.
const maxList = 1024

// checkCounts returns an error for each list or map with more than maxList entries.
func (s Settings) checkCounts() error {
	var problems []error
	fields := reflect.ValueOf(s)
	for i, key := range topKeys {
		if field := fields.Field(i); (field.Kind() == reflect.Slice || field.Kind() == reflect.Map) && key != "-" && field.Len() > maxList {
			problems = append(problems, fmt.Errorf("%s%s: %d entries; at most %d", s.Places.errorPrefix(key, ""), key, field.Len(), maxList))
		}
	}
	return errors.Join(problems...)
}

// checkSize returns an error if the runner cannot send the settings to the network process. Only lists of addresses can
// be that long.
func (s Settings) checkSize() error {
	text, err := s.ForNetwork()
	if err != nil {
		return err
	}
	if err := link.CheckSettings(text); err != nil {
		return fmt.Errorf("%w; keep a few addresses, because a host learns all other members from the first that answers", err)
	}
	return nil
}

// splitErrors returns the errors that errors.Join has combined in err.
func splitErrors(err error) []error {
	if list, ok := err.(interface{ Unwrap() []error }); ok {
		return list.Unwrap()
	}
	if err == nil {
		return nil
	}
	return []error{err}
}

// Default ports for gossip and RPC. Both are the same as in Serf.
const (
	defaultPort    = 7946
	defaultRPCPort = 7373
)

// ParseLevel parses a log level, ignoring case. It also accepts "warning" and Serf's names "trace" and "err".
func ParseLevel(s string) (slog.Level, error) {
	levels := map[string]slog.Level{
		"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError,
		"trace": slog.LevelDebug, "err": slog.LevelError, "warning": slog.LevelWarn,
	}
	level, ok := levels[scalar.Fold(s)]
	if !ok {
		return 0, fmt.Errorf("%q: use debug, info, warn or error", s)
	}
	return level, nil
}

// parseRotateEvery parses the interval between gossip key rotations. Rotation cannot be disabled.
func parseRotateEvery(s string) (time.Duration, error) {
	if _, err := scalar.ParseDuration(s); err != nil {
		return 0, fmt.Errorf("%w; rotation cannot be switched off", err)
	}
	return parseBetween(s, secgossip.MinRotateEvery, maxRotateEvery)
}

// maxRotateEvery limits the rotation interval. A stolen gossip key decrypts all recorded traffic of its
// epoch, so very long epochs would give little protection.
const maxRotateEvery = 7 * 24 * time.Hour

// parseTimeout parses a handler timeout between 1 s and 1 h. A smaller value is probably a wrong unit, and a
// larger one would block the handler's queue for too long.
func parseTimeout(s string) (time.Duration, error) { return parseBetween(s, time.Second, time.Hour) }

// parseBetween parses a duration and checks that it is between least and most.
func parseBetween(s string, least, most time.Duration) (time.Duration, error) {
	d, err := scalar.ParseDuration(s)
	if err == nil && (d < least || d > most) {
		err = fmt.Errorf("%q: from %s to %s", s, scalar.FormatDuration(least), scalar.FormatDuration(most))
	}
	if err != nil {
		return 0, err
	}
	return d, nil
}

// parseAdvertise parses an advertised address. A missing port becomes 0, which means the port of Bind.
func parseAdvertise(s string) (netip.AddrPort, error) {
	at, err := parseAddr(s, 0)
	if err == nil && (at.Addr().IsUnspecified() || at.Addr().IsMulticast()) {
		return netip.AddrPort{}, fmt.Errorf("%q: others cannot reach it", s)
	}
	return at, err
}

// AdvertisedAddresses returns the valid addresses of Advertise, each once, because several files may name an address. An
// address without a port gets the port of Bind.
func (p Plan) AdvertisedAddresses() (distinct []netip.AddrPort) {
	for _, at := range p.Advertise {
		at = netip.AddrPortFrom(at.Addr(), cmp.Or(at.Port(), p.Bind.Port()))
		if at.IsValid() && !slices.Contains(distinct, at) {
			distinct = append(distinct, at)
		}
	}
	return distinct
}

// parseListen parses ADDRESS, ADDRESS:PORT or :PORT. The form :PORT means all addresses of the host, and sets
// unnamed.
func parseListen(s string, port uint16) (at netip.AddrPort, unnamed bool, err error) {
	if host, own, err := net.SplitHostPort(s); err == nil && host == "" {
		at, err = parseAddr(net.JoinHostPort("::", own), port)
		return at, true, err
	}
	at, err = parseAddr(s, port)
	return at, false, err
}

// parseAddr parses ADDRESS or ADDRESS:PORT, with port as the default. It rejects host names, because their
// addresses may change.
func parseAddr(s string, port uint16) (netip.AddrPort, error) {
	host := s
	if h, p, err := net.SplitHostPort(s); err == nil {
		n, err := strconv.ParseUint(p, 10, 16)
		if err != nil {
			return netip.AddrPort{}, fmt.Errorf("%q: port is not a number from 0 to 65535", s)
		}
		host, port = h, uint16(n)
	}
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		host = host[1 : len(host)-1]
	}
	addr, err := netip.ParseAddr(host)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("%q: not an IP address, with or without a port", s)
	}
	return netip.AddrPortFrom(addr.Unmap(), port), nil
}
