package problem

import (
	"fmt"
	"strings"

	"github.com/secgossip/secgossip/internal/shell"
)

// Fix is the remedy for a problem: an explanation, and the commands that an operator can paste.
type Fix struct {
	Text     string // has {} in the place of each command
	Commands []Command
}

// Command is a shell command line and the host that must run it.
type Command struct {
	Host string // label of the host that must run the line; empty for the host with the problem
	Line string
}

// Do returns a Fix. Each {} in text stands for the next command.
func Do(text string, commands ...Command) Fix { return Fix{text, commands} }

// Run returns a Fix that consists of a single command, to be run on the host that has the problem.
func Run(line string) Fix { return Do("{}", Here(line)) }

// Here returns a command that must run on the host that has the problem.
func Here(line string) Command { return Command{"", line} }

// OnKeeper returns a command that must run on a keeper, a node that issues certificates.
func OnKeeper(line string) Command { return Command{HostLabelKeeper, line} }

// OnRoot returns a command that must run on the host that has the root key.
func OnRoot(line string) Command { return Command{HostLabelRoot, line} }

// OnOther returns a command that must run on another host, which the text of the fix describes.
func OnOther(line string) Command { return Command{HostLabelOther, line} }

// Format returns the fix as a hint, which has its commands in backquotes. It replaces {1} by the first argument, {2} by
// the second argument, and so on. In a command, each argument becomes one word for the shell.
func (f Fix) Format(args ...any) string {
	var out strings.Builder
	rest := f.Text
	for _, command := range f.Commands {
		before, after, _ := strings.Cut(rest, "{}")
		line := expandTemplate(command.Line, args, shell.Quote)
		if command.Host != "" {
			line = command.Host + ": " + line
		}
		out.WriteString(expandTemplate(before, args, nil) + "`" + line + "`")
		rest = after
	}
	return out.String() + expandTemplate(rest, args, nil)
}

// formatInline formats the fix for use inside an error message. If a single command begins or ends the fix,
// it is written without backquotes. A command at the end follows a colon.
func (f Fix) formatInline(args []any) string {
	before, after, _ := strings.Cut(f.Text, "{}")
	if len(f.Commands) != 1 || before != "" && after != "" {
		return f.Format(args...)
	}
	if before != "" {
		before = strings.TrimSpace(before) + ": "
	}
	line := expandTemplate(f.Commands[0].Line, args, shell.Quote)
	return expandTemplate(before, args, nil) + line + expandTemplate(after, args, nil)
}

// expandTemplate replaces {1}, {2} and so on with args. It makes a single pass, so that placeholders inside
// an argument stay unchanged. If quote is not nil, it is applied to each argument.
func expandTemplate(template string, args []any, quote func(string) string) string {
	var pairs []string
	for i, arg := range args {
		text := fmt.Sprint(arg)
		if quote != nil {
			text = quote(text)
		}
		pairs = append(pairs, fmt.Sprintf("{%d}", i+1), text)
	}
	return strings.NewReplacer(pairs...).Replace(template)
}
