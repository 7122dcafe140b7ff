package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/pattern"
)

// Remark is about a setting that has no place here, or not the same value.
type Remark struct {
	Setting string // as Serf's files and command line have it
	Next    string // what takes its place
}

// Host is what a translation asks of the host.
type Host struct {
	Node string                            // the name in the certificate of its node; empty if it has none
	Open func(path string) ([]byte, error) // reads a file

	// IsForAnotherHost says that the settings may be for another host: what this one lacks is then no
	// mistake.
	IsForAnotherHost bool

	// IsSerfRunning says that Serf goes on running on all hosts: its ports and event handlers stay with it.
	IsSerfRunning bool
}

// Translate returns the settings of an agent of ours that stand for c, by the keys of its
// settings file, and what there is to say about the others.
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
		if t.settings["discover"] = discoveryName(name); t.settings["discover"] != name {
			t.addRemark("discover", fmt.Sprintf("%s here, since names have a to z, 0 to 9 and -", t.settings["discover"]))
		}
	}
	return t.settings, t.remarks, errors.Join(t.problems...)
}

// translation is a Config on its way to our settings.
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

// String names the option as files and the command line do.
func (o option) String() string {
	if o.flag == "" {
		return o.key
	}
	return fmt.Sprintf("%s (-%s)", o.key, o.flag)
}

// addImpliedTags adds what other settings say about tags.
func (t *translation) addImpliedTags(host Host) {
	tags := make(map[string]string)
	if path := t.settingText("tags_file"); path != "" {
		content, err := host.Open(path)
		if err == nil {
			err = json.Unmarshal(content, &tags)
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
			t.addRemark("tags_file", fmt.Sprintf("there is no file %s here, so no tags were taken over; set them by `tag`", path))
		case err != nil:
			t.addProblem("tags_file", err)
		default:
			t.addRemark("tags_file", "its tags were taken over; those that clients set from now on are kept in the state directory")
		}
	}
	for name, value := range t.settingTable("tags") {
		tags[name] = value
	}
	if role := t.settingText("role"); role != "" {
		tags["role"] = role
	}
	if len(tags) > 0 {
		t.settings["tag"] = tags
	}
}

// eventName matches what an event or a query can be called here, if it has maxEventName at most.
// That as a part of the pattern would take 60 KiB in every process.
var eventName = pattern.New(`^[A-Za-z0-9][A-Za-z0-9._:@-]*$`)

const maxEventName = 64

// warnOfHandlers names those that would wait for ever.
func (t *translation) warnOfHandlers() {
	for _, spec := range t.settingList("event_handlers") {
		filters, _, found := strings.Cut(spec, "=")
		if !found {
			continue
		}
		for filter := range strings.SplitSeq(filters, ",") {
			if _, name, named := strings.Cut(filter, ":"); named && name != "" && (len(name) > maxEventName || !eventName().MatchString(name)) {
				t.addRemark("event_handlers", fmt.Sprintf("no event here can be called %q: names have 1 to 64 letters, digits, dots, underscores, dashes, colons and @, a letter or digit first", name))
			}
		}
	}
}

// clampDurations brings times into the bounds that we have.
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
		if text == "" || err != nil {
			continue
		}
		o, _ := optionOf(key)
		if wanted == 0 { // Serf's default
			delete(t.settings, o.setting)
			continue
		}
		if got := min(max(wanted, bounds.least), bounds.most); got != wanted {
			t.settings[o.setting] = got.String()
			t.addRemark(key, fmt.Sprintf("%v here, the nearest to %s that there is", got, text))
		}
	}
}

// resolveAddresses writes addresses of the host as numbers: a name may mean another host tomorrow.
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
			t.addRemark(key, fmt.Sprintf("%s here, the address of %s now", address, text))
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

// bindToInterface binds to the address of an interface, as Serf does.
func (t *translation) bindToInterface(name string, host Host) {
	bind, _ := t.settings["bind"].(string)
	on, port, err := net.SplitHostPort(bind)
	if err != nil {
		on, port = bind, ""
	}
	addresses, err := interfaceAddresses(name)
	switch {
	case err != nil && host.IsForAnotherHost:
		t.addRemark("interface", fmt.Sprintf("this host has no address on %s: set `bind` to the one that the agent's host has there", name))
	case err != nil:
		t.addProblem("interface", err)
		return
	case on != "" && on != "0.0.0.0":
		if given, err := netip.ParseAddr(on); err == nil && !contains(addresses, given) && !host.IsForAnotherHost {
			t.addProblem("interface", fmt.Errorf("%s has no address %s", name, on))
		}
	default:
		chosen := addresses[0].String()
		if port != "" {
			chosen = net.JoinHostPort(chosen, port)
		}
		t.settings["bind"] = chosen
		t.addRemark("interface", fmt.Sprintf("bind is %s here, the address of %s now", chosen, name))
	}
	if _, set := t.settings["mdns-iface"]; !set && t.settingText("discover") != "" {
		t.settings["mdns-iface"] = name
	}
}
