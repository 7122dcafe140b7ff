package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/parse/pattern"
)

// Remark explains a Serf setting that was dropped or changed in the translation.
type Remark struct {
	Setting  string // name in Serf's files and on Serf's command line
	NextStep string // explanation, or the action that the user should take
}

// Host holds the facts about the local host that a translation needs.
type Host struct {
	Node string                            // node name in the host's certificate; empty if there is no node
	Open func(path string) ([]byte, error) // reads a file

	// IsForAnotherHost reports whether the settings may be meant for another host. If so, a missing network
	// interface is not an error.
	IsForAnotherHost bool

	// IsSerfRunning reports whether Serf continues to run on all hosts. If so, Serf keeps its ports and event handlers.
	IsSerfRunning bool
}

// Translate returns the secgossip settings that correspond to c, keyed as in config.yaml. It also returns
// remarks on the settings that it dropped or changed.
func (c Config) Translate(host Host) (map[string]any, []Remark, error) {
	t := translation{Config: c, settings: make(map[string]any)}
	for _, o := range options {
		value, set := c.values[o.key]
		switch {
		case !set:
		case o.setting != "":
			t.settings[o.setting] = value
		case o.key == "node_name" && value == host.Node, o.key == "role", o.key == "tags_file", o.key == "interface":
		default:
			t.addRemark(o.key, o.hint)
		}
	}
	t.addImpliedTags(host)
	t.resolveAddresses(host)
	t.clampDurations()
	t.warnOfHandlers()
	if host.IsSerfRunning {
		t.avoidSerfConflicts()
	} else if host.IsForAnotherHost {
		t.warnOfSerfConflicts()
	}
	if retries, ok := c.values["retry_max_attempts"].(int); ok {
		t.settings["retry-max"] = retries + 1 // Serf does not count the first attempt
	}
	if name := c.settingText("discover"); name != "" {
		t.settings["discover"] = discoveryName(name)
		if t.settings["discover"] != name {
			t.addRemark("discover",
				fmt.Sprintf("changed to %s: names may only use a-z, 0-9 and -", t.settings["discover"]))
		}
	}
	return t.settings, t.remarks, errors.Join(t.problems...)
}

// translation holds the state of one call of Translate.
type translation struct {
	Config
	settings map[string]any
	remarks  []Remark
	problems []error
}

func (t *translation) addRemark(key, next string) {
	o, _ := optionOf(key)
	t.remarks = append(t.remarks, Remark{o.String(), next})
}

func (t *translation) addProblem(key string, err error) {
	o, _ := optionOf(key)
	t.problems = append(t.problems, fmt.Errorf("%s: %w", o, err))
}

// String returns the option's key and, if there is one, its flag.
func (o option) String() string {
	if o.flag == "" {
		return o.key
	}
	return fmt.Sprintf("%s (-%s)", o.key, o.flag)
}

// addImpliedTags merges the tags from tags_file, tags and role.
func (t *translation) addImpliedTags(host Host) {
	tags := make(map[string]string)
	if path := t.settingText("tags_file"); path != "" {
		content, err := host.Open(path)
		if err == nil {
			var inFile map[string]string // nil if the file holds null
			err = addLineNumber(json.Unmarshal(content, &inFile), content)
			maps.Copy(tags, inFile)
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
			t.addRemark("tags_file",
				fmt.Sprintf("%s does not exist, so no tags were imported; set them with `tag`", path))
		case err != nil:
			t.addProblem("tags_file", err)
		default:
			t.addRemark("tags_file",
				"imported its tags; from now on, tags set by clients are kept in the state directory")
		}
	}
	maps.Copy(tags, t.settingTable("tags"))
	if role := t.settingText("role"); role != "" {
		tags["role"] = role
	}
	if len(tags) > 0 {
		t.settings["tag"] = tags
	}
}

// eventNamePattern matches valid names of events and queries. maxEventName is checked separately, because a length
// limit in the pattern would cost 60 KiB in every process.
var eventNamePattern = pattern.New(`^[A-Za-z0-9][A-Za-z0-9._:@-]*$`)

const maxEventName = 64

// warnOfHandlers adds a remark for each handler filter with an invalid event name, because such a filter
// never matches.
func (t *translation) warnOfHandlers() {
	for _, spec := range t.settingList("event_handlers") {
		filters, _, found := strings.Cut(spec, "=")
		if !found {
			continue
		}
		for filter := range strings.SplitSeq(filters, ",") {
			if _, name, named := strings.Cut(filter, ":"); named && name != "" &&
				(len(name) > maxEventName || !eventNamePattern().MatchString(name)) {
				t.addRemark("event_handlers", fmt.Sprintf("invalid event name %q: expected 1 to 64 letters, digits, dots, underscores, dashes, colons and @, a letter or digit first", name))
			}
		}
	}
}

// clampDurations limits durations to the ranges that secgossip accepts.
func (t *translation) clampDurations() {
	for _, bounds := range []struct {
		key         string
		least, most time.Duration
	}{
		{"retry_interval", time.Second, time.Hour},
		{"reconnect_timeout", time.Minute, 30 * 24 * time.Hour},
		{"tombstone_timeout", time.Minute, 30 * 24 * time.Hour},
	} {
		key, text := bounds.key, t.settingText(bounds.key)
		wanted, err := time.ParseDuration(text)
		if err != nil {
			continue
		}
		o, _ := optionOf(key)
		if wanted == 0 { // zero selects the default in Serf
			delete(t.settings, o.setting)
			continue
		}
		if got := min(max(wanted, bounds.least), bounds.most); got != wanted {
			t.settings[o.setting] = got.String()
			t.addRemark(key, fmt.Sprintf("changed to %v, the nearest allowed value to %s", got, text))
		}
	}
}

// resolveAddresses replaces host names in the agent's own addresses with IP addresses, because a name may
// later point to another host.
func (t *translation) resolveAddresses(host Host) {
	for _, key := range []string{"bind", "advertise", "rpc_addr"} {
		text := t.settingText(key)
		if text == "" {
			continue
		}
		address, looked, err := resolveAddress(text)
		if err != nil {
			t.addProblem(key, err)
			continue
		}
		if looked {
			t.addRemark(key, fmt.Sprintf("set to %s, the current address of %s", address, text))
		}
		o, _ := optionOf(key)
		t.settings[o.setting] = address
	}
	if advertise, ok := t.settings["advertise"]; ok {
		t.settings["advertise"] = []string{advertise.(string)}
	}
	if name := t.settingText("interface"); name != "" {
		t.bindToInterface(name, host)
	}
}

// bindToInterface sets bind to the address of a network interface, as Serf does.
func (t *translation) bindToInterface(name string, host Host) {
	bind, _ := t.settings["bind"].(string)
	on, port, err := net.SplitHostPort(bind)
	if err != nil {
		on, port = bind, ""
	}
	addresses, err := interfaceAddresses(name)
	switch {
	case err != nil && host.IsForAnotherHost:
		t.addRemark("interface",
			fmt.Sprintf("this host has no address on %s: set `bind` to that interface's address on the agent's host", name))
	case err != nil:
		t.addProblem("interface", err)
		return
	case on != "" && on != "0.0.0.0":
		if given, err := netip.ParseAddr(on); err == nil &&
			!slices.Contains(addresses, given.Unmap()) && !host.IsForAnotherHost {
			t.addProblem("interface", fmt.Errorf("%s has no address %s", name, on))
		}
	default:
		chosen := addresses[0].String()
		if port != "" {
			chosen = net.JoinHostPort(chosen, port)
		}
		t.settings["bind"] = chosen
		t.addRemark("interface", fmt.Sprintf("bind is set to %s, the current address of %s", chosen, name))
	}
	if _, set := t.settings["mdns-iface"]; !set && t.settingText("discover") != "" {
		t.settings["mdns-iface"] = name
	}
}
