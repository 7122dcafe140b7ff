package problem

import (
	"strings"

	"github.com/secgossip/secgossip/internal/parse/pattern"
)

// A hint describes how to fix an error or a problem. Its commands are in backquotes. If a command must run on another
// host, it begins with a host label: "`keeper: secgossip invite web-2`".

// These labels name the host on which a command in a hint must run.
const (
	HostLabelKeeper = "keeper" // any keeper
	HostLabelRoot   = "root"   // the host that has the root key
	HostLabelOther  = "other"  // another host, which the text of the hint describes
)

var (
	quotedCommandPattern = pattern.New("`(?:(" + HostLabelKeeper +
		"|" + HostLabelRoot + "|" + HostLabelOther + "): )?([^`\n]+)`")

	// subcommandPattern matches a secgossip command that has no flags before its subcommand.
	subcommandPattern = pattern.New(`\bsecgossip ([a-z][a-z-]*)`)
)

// ParseLabeledHint removes the host labels, such as "keeper: ", from the commands in a hint. It also returns a map from
// each secgossip subcommand to its label. The label is "" for the local host.
func ParseLabeledHint(written string) (text string, commands map[string]string) {
	commands = make(map[string]string)
	for _, found := range quotedCommandPattern().FindAllStringSubmatch(written, -1) {
		for _, called := range subcommandPattern().FindAllStringSubmatch(found[2], -1) {
			commands[called[1]] = found[1]
		}
	}
	return PlainHint(written), commands
}

// PlainHint returns a hint without its host labels.
func PlainHint(written string) string {
	return quotedCommandPattern().ReplaceAllString(written, "`$2`")
}

// AddHostLabels adds host labels, such as "keeper: ", to the secgossip commands in a hint. commands maps each
// subcommand to its label, as ParseLabeledHint returns them. A subcommand that is missing from commands gets
// the label HostLabelOther.
func AddHostLabels(text string, commands map[string]string) string {
	return quotedCommandPattern().ReplaceAllStringFunc(text, func(part string) string {
		called := subcommandPattern().FindStringSubmatch(part)
		if called == nil {
			return part
		}
		host, known := commands[called[1]]
		if !known {
			host = HostLabelOther
		}
		if host == "" {
			return part
		}
		return "`" + host + ": " + strings.TrimPrefix(part, "`")
	})
}

// AddFlagsToLocalCommands inserts flags into the secgossip commands of a hint that run on the local host. It removes
// the host labels, such as "keeper: ", from the other commands. flagsOf returns the flags for a subcommand, with a
// trailing space.
func AddFlagsToLocalCommands(written string, flagsOf func(command string) string) string {
	return quotedCommandPattern().ReplaceAllStringFunc(written, func(part string) string {
		found := quotedCommandPattern().FindStringSubmatch(part)
		if found[1] != "" {
			return "`" + found[2] + "`"
		}
		return subcommandPattern().ReplaceAllStringFunc(part, func(called string) string {
			command := strings.TrimPrefix(called, "secgossip ")
			return "secgossip " + flagsOf(command) + command
		})
	})
}
