package cmdline

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// This file finds the places at which a shell would ignore a failed command, although the author has not chosen that.

// HasUncheckedPipe reports whether line has a pipeline before any `set -o pipefail` or `set +o pipefail`. A condition
// that ends in grep does not count, because pipefail would change its meaning.
func HasUncheckedPipe(line string) bool {
	file, err := Parse(line)
	if err != nil {
		return false
	}
	isExempt := make(map[syntax.Command]bool)
	var hasChosen, isUnchecked bool
	syntax.Walk(file, func(node syntax.Node) bool {
		for _, condition := range listConditions(node) {
			exemptSearches(condition, isExempt)
		}
		if command, ok := node.(syntax.Command); ok {
			options := listOptions(command)
			hasChosen = hasChosen || slices.Contains(options, "-pipefail") || slices.Contains(options, "+pipefail")
			isUnchecked = isUnchecked || (isPipe(command) && !isExempt[command] && !hasChosen)
		}
		return true
	})
	return isUnchecked
}

// listConditions returns the statements whose exit code the node tests.
func listConditions(node syntax.Node) []*syntax.Stmt {
	switch node := node.(type) {
	case *syntax.IfClause:
		return node.Cond
	case *syntax.WhileClause:
		return node.Cond
	case *syntax.BinaryCmd:
		if !isPipe(node) {
			return []*syntax.Stmt{node.X}
		}
	case *syntax.Stmt:
		if node.Negated {
			return []*syntax.Stmt{node}
		}
	}
	return nil
}

// exemptSearches adds each pipeline of a condition to isExempt if it ends in grep.
func exemptSearches(condition *syntax.Stmt, isExempt map[syntax.Command]bool) {
	binary, ok := condition.Cmd.(*syntax.BinaryCmd)
	if !ok {
		return
	}
	if !isPipe(binary) {
		exemptSearches(binary.Y, isExempt) // the walk visits binary.X as a condition
		return
	}
	if slices.Contains([]string{"grep", "egrep", "fgrep"}, programOf(binary.Y.Cmd)) {
		for command := condition.Cmd; isPipe(command); command = command.(*syntax.BinaryCmd).X.Cmd {
			isExempt[command] = true
		}
	}
}

func isPipe(command syntax.Command) bool {
	binary, ok := command.(*syntax.BinaryCmd)
	return ok && (binary.Op == syntax.Pipe || binary.Op == syntax.PipeAll)
}

// programOf returns the base name of the program of a simple command, or "".
func programOf(command syntax.Command) string {
	if call, ok := command.(*syntax.CallExpr); ok && len(call.Args) > 0 {
		return path.Base(call.Args[0].Lit())
	}
	return ""
}

// listOptions returns the long names of the options that a `set` command changes, each after its sign, as in
// "+errexit". The only short option in the result is -e.
func listOptions(command syntax.Command) (names []string) {
	if programOf(command) != "set" {
		return nil
	}
	for words := command.(*syntax.CallExpr).Args[1:]; len(words) > 0; words = words[1:] {
		flags := words[0].Lit()
		if flags == "--" || strings.IndexAny(flags, "-+") != 0 {
			break
		}
		if strings.Contains(flags, "e") {
			names = append(names, flags[:1]+"errexit")
		}
		if strings.Contains(flags, "o") && len(words) > 1 {
			words = words[1:]
			names = append(names, flags[:1]+words[0].Lit())
		}
	}
	return names
}
