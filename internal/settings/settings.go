// Package settings reads, merges and validates the settings of an agent.
//
// [Settings] holds the values as the user wrote them. [Files] reads them from YAML or JSON files.
// [Settings.Merge] combines the defaults, the files and the flags. [Settings.Plan] validates the result and
// returns the parsed values as a [Plan]. Errors list all mistakes at once, each with its file and line.
package settings

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/discover"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/logs"
	"github.com/secgossip/secgossip/internal/scalar"
)

// Settings holds the unparsed settings of an agent. The keys in a settings file are the same as the flag
// names. No setting weakens a security check.
type Settings struct {
	Bind            string            `yaml:"bind"`
	Advertise       []string          `yaml:"advertise"`
	RPCAddr         string            `yaml:"rpc-addr"`
	MetricsAddr     string            `yaml:"metrics-addr"`
	Join            []string          `yaml:"join"`
	RetryJoin       []string          `yaml:"retry-join"`
	Discover        string            `yaml:"discover"`
	MDNSIface       string            `yaml:"mdns-iface"`
	RetryInterval   string            `yaml:"retry-interval"`
	RetryMax        int               `yaml:"retry-max"`
	Tags            map[string]string `yaml:"tag"`
	Profile         string            `yaml:"profile"`
	LogLevel        string            `yaml:"log-level"`
	LogFormat       string            `yaml:"log-format"`
	EventHandlers   []string          `yaml:"event-handler"`
	HandlerWritable []string          `yaml:"handler-writable"`
	HandlerNetwork  bool              `yaml:"handler-network"`
	HandlerUser     string            `yaml:"handler-user"`
	HandlerGroups   bool              `yaml:"handler-groups"`
	HandlerHome     bool              `yaml:"handler-home"`
	AgentUser       string            `yaml:"agent-user"`
	LocalGroup      string            `yaml:"local-group"`
	RotateEvery     string            `yaml:"rotate-every"`
	HandlerTimeout  string            `yaml:"handler-timeout"`
	HandlerSandbox  string            `yaml:"handler-sandbox"`
	Handlers        []HandlerSettings `yaml:"handlers"` // only in files, no flag
	Actions         map[string]string `yaml:"actions"`  // only in files, no flag

	LeaveOnTerminate     bool `yaml:"leave-on-terminate"`
	SkipLeaveOnInterrupt bool `yaml:"skip-leave-on-interrupt"`

	Rejoin           bool   `yaml:"rejoin"`
	Replay           bool   `yaml:"replay"`
	SignedOnly       bool   `yaml:"signed-reports-only"`
	ReconnectTimeout string `yaml:"reconnect-timeout"`
	TombstoneTimeout string `yaml:"tombstone-timeout"`

	StateDir             string `yaml:"state-dir"`
	Keyring              string `yaml:"keyring"`
	UnlockPassphraseFile string `yaml:"unlock-passphrase-file"`
	UnlockIdentityFile   string `yaml:"unlock-identity-file"`

	// Reset lists the keys that may have been set explicitly to a zero value, such as `rejoin: false`. Merge
	// restores the defaults of these keys before it applies the new values. The result of Merge does not
	// inherit this list.
	Reset []string `yaml:"-"`

	// Places records the file and line of each setting.
	Places Locations `yaml:"-" json:"-"`
}

// Locations maps a settings key, or "key=entry" for a list entry, to its file and line, for error messages.
type Locations map[string]string

// Equal always returns true, so that package cmp ignores locations when it compares settings.
func (Locations) Equal(Locations) bool { return true }

// errorPrefix returns "FILE: line N: " for a setting or one of its list entries. It returns "" if the setting
// comes from a flag.
func (p Locations) errorPrefix(key, entry string) string {
	place := cmp.Or(p[key+"="+entry], p[key])
	if place == "" {
		return ""
	}
	return place + ": "
}

// Unlock returns the settings that name the secret for the node's encrypted keys.
func (s Settings) Unlock() home.Unlock {
	return home.Unlock{PassphraseFile: s.UnlockPassphraseFile, IdentityFile: s.UnlockIdentityFile}
}

// Default returns the default settings. handler-user and agent-user stay empty, because their defaults depend
// on the current user and on the accounts of the host.
func Default() Settings {
	return Settings{
		Bind:           ":7946",
		RPCAddr:        "127.0.0.1:7373",
		LogLevel:       "info",
		LogFormat:      logs.Text,
		RotateEvery:    "1h",
		HandlerTimeout: "30s",
		HandlerSandbox: string(handler.Strict),
		Keyring:        keyringDisk,

		RetryInterval:    "15s",
		ReconnectTimeout: "720h",
		TombstoneTimeout: "24h",
	}
}

// DefaultAgentUser is the user of the network process if the agent is started as root and the account exists.
const DefaultAgentUser = "secgossip"

// Values of the keyring setting, which selects where the gossip keys are stored.
const (
	keyringDisk   = "disk"
	KeyringMemory = "memory"
)

// Merge returns s overridden by over. As in Serf, single values are replaced, lists are appended, and tags
// and actions are replaced by name. Merge first normalizes the whitespace and case of the values in over.
func (s Settings) Merge(over Settings) Settings {
	over = over.normalize()
	defaults := reflect.ValueOf(Default())
	for i, key := range keysOf(defaults.Type()) {
		isList := defaults.Field(i).Kind() == reflect.Slice || defaults.Field(i).Kind() == reflect.Map
		if !isList && slices.Contains(over.Reset, key) {
			reflect.ValueOf(&s).Elem().Field(i).Set(defaults.Field(i))
		}
	}
	s.Places = s.Places.merge(over)
	replace := func(value *string, by string) {
		if by != "" {
			*value = by
		}
	}
	replace(&s.Bind, over.Bind)
	replace(&s.RPCAddr, over.RPCAddr)
	replace(&s.MetricsAddr, over.MetricsAddr)
	replace(&s.Profile, over.Profile)
	replace(&s.LogLevel, over.LogLevel)
	replace(&s.LogFormat, over.LogFormat)
	replace(&s.HandlerUser, over.HandlerUser)
	replace(&s.AgentUser, over.AgentUser)
	replace(&s.LocalGroup, over.LocalGroup)
	replace(&s.RotateEvery, over.RotateEvery)
	replace(&s.HandlerTimeout, over.HandlerTimeout)
	replace(&s.HandlerSandbox, over.HandlerSandbox)
	replace(&s.StateDir, over.StateDir)
	replace(&s.Keyring, over.Keyring)
	replace(&s.RetryInterval, over.RetryInterval)
	replace(&s.ReconnectTimeout, over.ReconnectTimeout)
	replace(&s.TombstoneTimeout, over.TombstoneTimeout)
	s.RetryMax = cmp.Or(over.RetryMax, s.RetryMax)
	s.HandlerNetwork = s.HandlerNetwork || over.HandlerNetwork
	s.HandlerGroups = s.HandlerGroups || over.HandlerGroups
	s.HandlerHome = s.HandlerHome || over.HandlerHome
	s.LeaveOnTerminate = s.LeaveOnTerminate || over.LeaveOnTerminate
	s.SkipLeaveOnInterrupt = s.SkipLeaveOnInterrupt || over.SkipLeaveOnInterrupt
	s.Rejoin = s.Rejoin || over.Rejoin
	s.Replay = s.Replay || over.Replay
	s.SignedOnly = s.SignedOnly || over.SignedOnly
	if over.Unlock().Set() { // replace both, because at most one may be set
		s.UnlockPassphraseFile, s.UnlockIdentityFile = over.UnlockPassphraseFile, over.UnlockIdentityFile
	}
	s.Advertise = slices.Concat(s.Advertise, over.Advertise)
	s.Join = slices.Concat(s.Join, over.Join)
	s.RetryJoin = slices.Concat(s.RetryJoin, over.RetryJoin)
	s.Discover = cmp.Or(over.Discover, s.Discover)
	s.MDNSIface = cmp.Or(over.MDNSIface, s.MDNSIface)
	s.EventHandlers = slices.Concat(s.EventHandlers, over.EventHandlers)
	s.HandlerWritable = slices.Concat(s.HandlerWritable, over.HandlerWritable)
	s.Handlers = slices.Concat(s.Handlers, over.Handlers)
	s.Tags = mergeNames(s.Tags, over.Tags)
	if len(over.Actions) > 0 {
		s.Actions = mergeNames(s.Actions, over.Actions)
	}
	return s
}

// FileOf returns the settings file that caused an error message. It looks for a file name or a handler's
// program in the message. It returns "" if it finds no file, for example because a flag set the value.
func (s Settings) FileOf(problem string) string {
	file := func(text string) string {
		file, _, found := strings.Cut(text, ": line ")
		if !found || strings.ContainsRune(file, '\n') {
			return ""
		}
		return file
	}
	if named := file(problem); named != "" {
		return named
	}
	for _, own := range s.Handlers {
		if own.Run != "" && strings.Contains(problem, strings.TrimSpace(own.Run)) {
			return file(own.Places["run"])
		}
	}
	for key, place := range s.Places {
		if _, program, found := strings.Cut(key, "="); found && program != "" && strings.Contains(problem, program) {
			return file(place)
		}
	}
	return ""
}

// merge returns the locations after over has been merged. A key that over sets without a location, as flags
// do, loses its location.
func (p Locations) merge(over Settings) Locations {
	all := make(Locations)
	for key, place := range p {
		all[key] = place
	}
	fields := reflect.ValueOf(over)
	for i, key := range keysOf(fields.Type()) {
		if field := fields.Field(i); !field.IsZero() && (field.Kind() != reflect.Map || field.Len() > 0) {
			delete(all, key)
		}
	}
	maps.Copy(all, over.Places)
	return all
}

// withFileName prefixes all locations in s with the name of the file.
func (s Settings) withFileName(file string) Settings {
	for key, line := range s.Places {
		s.Places[key] = file + ": " + line
	}
	for _, own := range s.Handlers {
		for key, line := range own.Places {
			own.Places[key] = file + ": " + line
		}
	}
	return s
}

// normalize trims all values, converts choices to lower case, and splits list items that contain several
// entries.
func (s Settings) normalize() Settings {
	fields := reflect.ValueOf(&s).Elem()
	for i := range fields.NumField() {
		if field := fields.Field(i); field.Kind() == reflect.String {
			field.SetString(scalar.Trim(field.String()))
		}
	}
	for _, word := range []*string{&s.Profile, &s.LogLevel, &s.LogFormat, &s.HandlerSandbox, &s.Keyring} {
		*word = scalar.Fold(*word)
	}
	s.Advertise = splitEntries(s.Advertise, scalar.SplitWords)
	s.Join, s.RetryJoin = splitEntries(s.Join, splitJoinTargets), splitEntries(s.RetryJoin, splitJoinTargets)
	s.HandlerWritable = splitEntries(s.HandlerWritable, scalar.SplitPaths)
	return s
}

// splitEntries splits each item of list with split. It keeps empty items, so that validation rejects them.
func splitEntries(list []string, split func(string) []string) (all []string) {
	for _, text := range list {
		if parts := split(text); len(parts) > 0 {
			all = append(all, parts...)
		} else {
			all = append(all, text)
		}
	}
	return all
}

// splitJoinTargets splits a text with several join targets. An exec: target extends to the end of the text,
// because its arguments may contain commas and spaces.
func splitJoinTargets(text string) []string {
	if i := strings.Index(text, "exec:"); i >= 0 {
		return append(scalar.SplitWords(text[:i]), scalar.Trim(text[i:]))
	}
	return scalar.SplitWords(text)
}

func mergeNames(below, over map[string]string) map[string]string {
	all := maps.Clone(below)
	if all == nil {
		all = make(map[string]string)
	}
	maps.Copy(all, over)
	return all
}

// providerPrograms returns the distinct exec: targets in join and retry-join.
func (s Settings) providerPrograms() (places []string) {
	for _, place := range slices.Concat(s.Join, s.RetryJoin) {
		if _, _, ok := discover.Provider(place); ok && !slices.Contains(places, place) {
			places = append(places, place)
		}
	}
	return places
}

// ForNetwork encodes the settings for the network process, without the definitions of handlers and actions.
func (s Settings) ForNetwork() ([]byte, error) {
	s.EventHandlers, s.HandlerWritable, s.Handlers, s.Actions, s.HandlerUser, s.HandlerNetwork = nil, nil, nil, nil, "", false
	s.HandlerGroups, s.HandlerHome = false, false
	return json.Marshal(s)
}

// FromRunner decodes the result of ForNetwork.
func FromRunner(text []byte) (s Settings, err error) {
	if err := json.Unmarshal(text, &s); err != nil {
		return Settings{}, fmt.Errorf("internal error: settings of the runner: %w", err)
	}
	return s, nil
}

// DefaultHandlerUser is the user that runs the handlers if the agent is started as root and no user is
// configured.
const DefaultHandlerUser = "nobody"
