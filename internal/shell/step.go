package shell

import (
	"strings"

	"github.com/secgossip/secgossip/internal/pattern"
)

// A step is a hint that describes how to fix an error or a problem. Its commands are in backquotes. If a
// command must run on another host, it has a host prefix: "`keeper: secgossip invite web-2`".

// Host prefixes of commands.
const (
	Keeper = "keeper" // any keeper
	Root   = "root"   // the host that has the root key
	Other  = "other"  // another host, which the text of the step describes
)

var (
	quotedCommand = pattern.New("`(?:(" + Keeper + "|" + Root + "|" + Other + "): )?([^`\n]+)`")

	// programCall matches a secgossip command that has no flags before its subcommand.
	programCall = pattern.New(`\bsecgossip ([a-z][a-z-]*)`)
)

// ReadStep returns the text of a step without host prefixes, and a map from each secgossip subcommand to its
// host. The host is "" for the local host.
func ReadStep(written string) (text string, commands map[string]string) {
	commands = make(map[string]string)
	text = quotedCommand().ReplaceAllStringFunc(written, func(part string) string {
		found := quotedCommand().FindStringSubmatch(part)
		for _, called := range programCall().FindAllStringSubmatch(found[2], -1) {
			commands[called[1]] = found[1]
		}
		return "`" + found[2] + "`"
	})
	return text, commands
}

// WriteStep is the inverse of ReadStep. A subcommand that is missing from commands gets the prefix Other.
func WriteStep(text string, commands map[string]string) string {
	return quotedCommand().ReplaceAllStringFunc(text, func(part string) string {
		called := programCall().FindStringSubmatch(part)
		if called == nil {
			return part
		}
		host, known := commands[called[1]]
		if !known {
			host = Other
		}
		if host == "" {
			return part
		}
		return "`" + host + ": " + strings.TrimPrefix(part, "`")
	})
}

// AddFlags returns the text of a step without host prefixes, and inserts flags into the commands for the
// local host. flagsOf returns the flags for a subcommand, with a trailing space.
func AddFlags(written string, flagsOf func(command string) string) string {
	return quotedCommand().ReplaceAllStringFunc(written, func(part string) string {
		found := quotedCommand().FindStringSubmatch(part)
		if found[1] != "" {
			return "`" + found[2] + "`"
		}
		return programCall().ReplaceAllStringFunc(part, func(called string) string {
			command := strings.TrimPrefix(called, "secgossip ")
			return "secgossip " + flagsOf(command) + command
		})
	})
}
