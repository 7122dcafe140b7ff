package handler

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
)

// These variables let a run query the cluster. They do not depend on the event.
const (
	clientVariable  = "SECGOSSIP_HOME"    // value of Settings.Client
	agentVariable   = "SERF_RPC_ADDR"     // value of Config.Agent, if the handler has a client
	membersVariable = "SECGOSSIP_MEMBERS" // path of the file with Config.Members
)

// environment returns the environment of a run as sorted NAME=value strings. home is the run's private directory.
//
// Threat L04: the run inherits nothing from the agent. Threat C12: values from the network are checked again
// here, because a newline or an escape sequence can break a careless script.
func environment(e Event, home string) ([]string, error) {
	vars := map[string]string{
		"PATH":   sandbox.Path,
		"HOME":   home,
		"TMPDIR": home,
		"LANG":   "C.UTF-8",
		// Python buffers its output to a pipe, and loses that output if the time limit ends the run.
		"PYTHONUNBUFFERED": "1",
	}
	for _, prefix := range []string{"SERF_", "SECGOSSIP_"} {
		vars[prefix+"EVENT"] = string(e.Kind)
		vars[prefix+"SELF_NAME"] = e.SelfName
		ltime := strconv.FormatUint(e.LTime, 10)
		switch e.Kind {
		case KindUser:
			vars[prefix+"USER_EVENT"] = e.Name
			vars[prefix+"USER_LTIME"] = ltime
		case KindQuery:
			vars[prefix+"QUERY_NAME"] = e.Name
			vars[prefix+"QUERY_LTIME"] = ltime
			vars["SECGOSSIP_QUERY_ID"] = e.EventID
			if !e.Deadline.IsZero() {
				vars["SECGOSSIP_QUERY_DEADLINE"] = strconv.FormatInt(e.Deadline.UnixMilli(), 10)
			}
		}
	}
	if e.Kind == KindEpoch {
		vars["SECGOSSIP_EPOCH"] = strconv.FormatUint(e.Epoch.Number, 10)
		vars["SECGOSSIP_EPOCH_ACTION"] = e.Epoch.Action
		vars["SECGOSSIP_EPOCH_REASON"] = e.Epoch.Reason
		vars["SECGOSSIP_EPOCH_KEEPER"] = e.Epoch.Keeper
	}
	if e.Kind.carriesNameAndPayload() {
		vars["SECGOSSIP_PRINCIPAL"] = e.Principal
		vars["SECGOSSIP_TOKEN_ID"] = e.TokenID
		vars["SECGOSSIP_EVENT_ID"] = e.EventID
		vars["SECGOSSIP_ORIGIN"] = e.Origin
	}
	for _, name := range slices.Sorted(maps.Keys(vars)) {
		if !isPrintableText(vars[name]) {
			return nil, fmt.Errorf("%s would be %q: only printable text is allowed in the environment",
				name, vars[name])
		}
	}
	if err := addTags(vars, e.SelfTags); err != nil {
		return nil, err
	}
	list := make([]string, 0, len(vars))
	for name, value := range vars {
		list = append(list, name+"="+value)
	}
	slices.Sort(list)
	return list, nil
}

// addTags adds the variables for the node's own tags and for its role. If two tags have the same variable
// ("bad-tag" and "bad_tag"), the tag that sorts first wins, so that a script gets the same value on every run.
func addTags(vars, tags map[string]string) error {
	for _, tag := range slices.Sorted(maps.Keys(tags)) {
		if !isValidTagValue(tags[tag]) {
			return fmt.Errorf("tag %q is %q: control characters are not allowed in the environment", tag, tags[tag])
		}
		name := "TAG_" + variableName(tag)
		if _, taken := vars["SERF_"+name]; taken {
			continue
		}
		vars["SERF_"+name] = tags[tag]
		vars["SECGOSSIP_"+name] = tags[tag]
	}
	for _, prefix := range []string{"SERF_", "SECGOSSIP_"} {
		vars[prefix+"SELF_ROLE"] = tags["role"]
	}
	return nil
}

// variableName converts a tag name to the suffix of a variable name, as Serf does. It converts to upper case
// and replaces each character outside [A-Z0-9_] with "_".
func variableName(tag string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, strings.ToUpper(tag))
}

// isPrintableText reports whether s is valid UTF-8 without control characters, line breaks or bidirectional marks.
func isPrintableText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}

// isValidTagValue reports whether s is valid UTF-8 without control characters such as NUL or newline. It
// allows tabs, because they are harmless and existing tags may contain them.
func isValidTagValue(s string) bool {
	return utf8.ValidString(s) &&
		!strings.ContainsFunc(s, func(r rune) bool { return unicode.IsControl(r) && r != '\t' })
}
