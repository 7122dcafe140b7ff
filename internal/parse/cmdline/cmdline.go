// Package cmdline parses the shell commands in an operator's settings. It reads no file and runs no command.
package cmdline

import (
	"fmt"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// MaxLine is the maximum length of a command line, in bytes. The parser needs up to 4 KiB of stack per byte
// of a deeply nested line, which makes 64 MiB.
const MaxLine = 16 << 10

// Parse returns the syntax tree of a command line.
func Parse(line string) (*syntax.File, error) {
	if file, err := parseAs(syntax.LangPOSIX, line); err == nil {
		return file, nil
	}
	// On some systems /bin/sh is bash, which accepts more than POSIX syntax.
	return parseAs(syntax.LangBash, line)
}

func parseAs(language syntax.LangVariant, line string) (*syntax.File, error) {
	if len(line) > MaxLine {
		return nil, fmt.Errorf("the command line is too long (%d bytes, limit %d); move it into a script",
			len(line), MaxLine)
	}
	file, err := syntax.NewParser(syntax.Variant(language)).Parse(strings.NewReader(line), "")
	if err != nil {
		return nil, fmt.Errorf("invalid shell syntax: %w", err)
	}
	return file, nil
}

// UsesArgument reports whether the shell expands the first argument of the command line. A function has its own
// arguments, and so has the text after `set --`.
func UsesArgument(line string) (bool, error) {
	file, err := Parse(line)
	if err != nil {
		return false, err
	}
	isUsed := false
	var end syntax.Pos // of `set --`
	syntax.Walk(file, func(node syntax.Node) bool {
		if node == nil || (end.IsValid() && node.Pos().After(end)) {
			return false
		}
		switch node := node.(type) {
		case *syntax.FuncDecl:
			return false
		case *syntax.CallExpr:
			if len(node.Args) > 1 && node.Args[0].Lit() == "set" && node.Args[1].Lit() == "--" {
				end = node.End()
			}
		case *syntax.WordIter:
			isUsed = isUsed || !node.InPos.IsValid() // a loop without `in` uses the arguments
		case *syntax.ParamExp:
			isUsed = isUsed || (node.Param != nil && slices.Contains([]string{"1", "@", "*"}, node.Param.Value))
		}
		return true
	})
	return isUsed, nil
}
