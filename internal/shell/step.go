package shell

import (
	"errors"
	"strings"

	"github.com/secgossip/secgossip/internal/pattern"
)

// A next step tells an operator what to do about an error or a problem. Its commands are in backquotes. A command for
// another host than the one that shows the step has that host before it: "`keeper: secgossip invite web-2`".

// The hosts that a command can be for.
const (
	Keeper = "keeper" // any keeper
	Root   = "root"   // the host that has the cluster's root
	Other  = "other"  // the one that the step describes
)

var (
	quotedCommand = pattern.New("`(?:(" + Keeper + "|" + Root + "|" + Other + "): )?([^`\n]+)`")

	// programCall is a call of this program without flags before its command.
	programCall = pattern.New(`\bsecgossip ([a-z][a-z-]*)`)
)

// ReadStep returns a next step as people read it, and its commands of this program by their first word, each with its
// host. That is empty for the host that shows the step.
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

// WriteStep is the reverse of ReadStep. A command without a host in commands is for another host.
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

// AddFlags returns a next step as people read it, with flags in the commands for the host that shows it. flagsOf
// returns those of a command, with a blank at the end.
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

// StepOf returns the next step that goes with an error, as it was written, or nothing.
func StepOf(err error) string {
	var with interface{ Hint() string }
	if !errors.As(err, &with) {
		return ""
	}
	if written, ok := with.(interface{ Step() string }); ok {
		return written.Step()
	}
	return with.Hint()
}
