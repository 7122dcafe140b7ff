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

// Command is a line for a shell.
type Command struct {
	Host string // label of the host that must run the line; empty for the host with the problem
	Line string
}

// Do returns a Fix. Each {} in text stands for the next command.
func Do(text string, commands ...Command) Fix { return Fix{text, commands} }

// Run returns a Fix that is one command for the host that has the problem.
func Run(line string) Fix { return Do("{}", Here(line)) }

// Here returns a command for the host that has the problem.
func Here(line string) Command { return Command{"", line} }

// OnKeeper returns a command for any keeper.
func OnKeeper(line string) Command { return Command{HostLabelKeeper, line} }

// OnRoot returns a command for the host that has the root key.
func OnRoot(line string) Command { return Command{HostLabelRoot, line} }

// OnOther returns a command for a host that the text of the fix describes.
func OnOther(line string) Command { return Command{HostLabelOther, line} }

// Format returns the fix as a hint, which has its commands in backquotes. It replaces {1} by the first argument, {2} by
// the second argument, and so on. In a command, each argument becomes one word for the shell.
func (f Fix) Format(args ...any) string {
	var out strings.Builder
	rest := f.Text
	for _, command := range f.Commands {
		before, after, _ := strings.Cut(rest, "{}")
		line := fill(command.Line, args, shell.Quote)
		if command.Host != "" {
			line = command.Host + ": " + line
		}
		out.WriteString(fill(before, args, nil) + "`" + line + "`")
		rest = after
	}
	return out.String() + fill(rest, args, nil)
}

// formatInline returns the fix for the text of an error. A single command needs no backquotes at the beginning, or
// after a colon at the end.
func (f Fix) formatInline(args []any) string {
	before, after, _ := strings.Cut(f.Text, "{}")
	if len(f.Commands) != 1 || before != "" && after != "" {
		return f.Format(args...)
	}
	if before != "" {
		before = strings.TrimSpace(before) + ": "
	}
	return fill(before, args, nil) + fill(f.Commands[0].Line, args, shell.Quote) + fill(after, args, nil)
}

// fill replaces the numbered placeholders of a template in one pass, so that an argument is never a template. quote may
// be nil.
func fill(template string, args []any, quote func(string) string) string {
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
