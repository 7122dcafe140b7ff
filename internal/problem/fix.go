package problem

import (
	"fmt"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/parse/pattern"
	"github.com/secgossip/secgossip/internal/shell"
)

// Fix is the remedy for a problem: explanations and commands, in the order of reading. It is empty if none is known.
type Fix []Part

// Part is an explanation, or a command line that an operator can paste.
type Part struct {
	Text      string
	IsCommand bool
	Host      string // the host that must run the command; empty for the host with the problem
}

// The values of Part.Host. The RPC and the method Step show them.
const (
	hostKeeper = "keeper"
	hostRoot   = "root"
	hostOther  = "other"
)

// Do returns a Fix. Each {} in text stands for the next argument, which is a command, another Fix or a plain value.
func Do(text string, args ...any) (fix Fix) {
	for _, arg := range args {
		before, after, _ := strings.Cut(text, "{}")
		fix, text = fix.add(before).add(arg), after
	}
	return fix.add(text)
}

// Here returns a command for the host that has the problem. The arguments are those of [Fix.With].
func Here(line string, args ...any) Fix { return Fix{{line, true, ""}}.With(args...) }

// OnKeeper is like Here, for a command that must run on a keeper, a node that issues certificates.
func OnKeeper(line string, args ...any) Fix { return Fix{{line, true, hostKeeper}}.With(args...) }

// OnRoot is like Here, for a command that must run on the host that has the root key.
func OnRoot(line string, args ...any) Fix { return Fix{{line, true, hostRoot}}.With(args...) }

// OnOther is like Here, for a command that must run on another host, which the explanation describes.
func OnOther(line string, args ...any) Fix { return Fix{{line, true, hostOther}}.With(args...) }

// Join returns the fixes as one, with separator between those that are not empty.
func Join(separator string, fixes ...Fix) (all Fix) {
	for _, fix := range fixes {
		if len(all) > 0 && len(fix) > 0 {
			all = all.add(separator)
		}
		all = all.add(fix)
	}
	return all
}

// add appends a Fix, or a value as text.
func (f Fix) add(value any) Fix {
	if fix, ok := value.(Fix); ok {
		return append(f, fix...)
	}
	if text := fmt.Sprint(value); text != "" {
		return append(f, Part{Text: text})
	}
	return f
}

// With replaces {1} by the first argument, {2} by the second argument, and so on. In a command, each argument becomes
// one word for the shell.
func (f Fix) With(args ...any) (filled Fix) {
	// The declarations call With at each start of a program, which must not compile the pattern.
	if len(args) == 0 {
		return slices.Clone(f)
	}
	var words []any
	for _, arg := range args {
		words = append(words, shell.Quote(fmt.Sprint(arg)))
	}
	for _, part := range f {
		if part.IsCommand {
			filled = append(filled, Part{expand(part.Text, words).String(), true, part.Host})
		} else {
			filled = append(filled, expand(part.Text, args)...)
		}
	}
	return filled
}

var placeholderPattern = pattern.New(`\{[1-9]\}`)

// expand replaces {1}, {2} and so on with args. Placeholders inside an argument stay unchanged.
func expand(template string, args []any) (fix Fix) {
	done := 0
	for _, at := range placeholderPattern().FindAllStringIndex(template, -1) {
		if i := int(template[at[0]+1] - '1'); i < len(args) {
			fix, done = fix.add(template[done:at[0]]).add(args[i]), at[1]
		}
	}
	return fix.add(template[done:])
}

// Equal reports whether both fixes have the same parts.
func (f Fix) Equal(other Fix) bool { return slices.Equal(f, other) }

// Map returns a copy of f in which change has replaced each explanation and each command line.
func (f Fix) Map(change func(string) string) Fix {
	f = slices.Clone(f)
	for i := range f {
		f[i].Text = change(f[i].Text)
	}
	return f
}

// wordPattern matches one word of a command line, with its quotes. Each operator of the shell is a word too.
var wordPattern = pattern.New(`(?:\\.|'[^']*'|"[^"]*"|[^\s|;&()])+|\S`)

// commandLine is a command line that is split into words.
type commandLine struct {
	words      []string
	offsets    []int // of each word in the line
	localCount int   // number of words before the first ssh; later words may run on another host
}

func parseCommandLine(line string) (c commandLine) {
	for _, at := range wordPattern().FindAllStringIndex(line, -1) {
		c.words = append(c.words, line[at[0]:at[1]])
		c.offsets = append(c.offsets, at[0])
	}
	c.localCount = slices.Index(c.words, "ssh")
	if c.localCount < 0 {
		c.localCount = len(c.words)
	}
	return c
}

// findSubcommands returns the start and the end of each subcommand of secgossip that runs on the host of a command
// line. It omits a call that has flags before its subcommand.
func findSubcommands(line string) (all [][]int) {
	c := parseCommandLine(line)
	for i := 1; i < c.localCount; i++ {
		if word := c.words[i]; c.words[i-1] == "secgossip" && word[0] >= 'a' && word[0] <= 'z' {
			all = append(all, []int{c.offsets[i], c.offsets[i] + len(word)})
		}
	}
	return all
}

// String returns the fix as text, with its commands in backquotes.
func (f Fix) String() string { return f.Format(func(string) string { return "" }) }

// Format is like String, and inserts flags into the calls of secgossip on the local host. flagsOf returns the flags for
// a subcommand, with a trailing space.
func (f Fix) Format(flagsOf func(subcommand string) string) (text string) {
	for _, part := range f {
		if part.IsCommand && part.Host == "" {
			for _, at := range slices.Backward(findSubcommands(part.Text)) {
				part.Text = part.Text[:at[0]] + flagsOf(part.Text[at[0]:at[1]]) + part.Text[at[0]:]
			}
		}
		if part.IsCommand {
			part.Text = "`" + part.Text + "`"
		}
		text += part.Text
	}
	return text
}
