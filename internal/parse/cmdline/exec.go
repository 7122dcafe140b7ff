package cmdline

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// AddExec returns line with `exec` before a last command that starts setsid(1). It also adds `exec` if
// the line only starts a script, which may call setsid or signal its own process group.
//
// setsid forks only if it leads a process group, so it detaches only if it replaces the shell. `bash -c` replaces
// itself with its last command, unless there is a redirection or a trap. `eval` never does.
func AddExec(line string) string {
	file, err := Parse(line)
	if err != nil || len(file.Stmts) == 0 || slices.Contains(strings.Fields(line), "trap") {
		return line
	}
	words := findLastWords(file.Stmts[len(file.Stmts)-1])
	var names []string
	for _, word := range words {
		names = append(names, path.Base(word.Lit()))
	}
	starters := []string{"setsid", "nohup", "env", "nice", "ionice"}
	startsSetsid := slices.Contains(names, "setsid") && slices.Contains(starters, names[0])
	_, isSimple := file.Stmts[0].Cmd.(*syntax.CallExpr)
	isLoneScript := len(file.Stmts) == 1 && isSimple && len(words) > 0 && slices.ContainsFunc(words[0].Parts, hasSlash)
	if !startsSetsid && !isLoneScript {
		return line
	}
	start := words[0].Pos().Offset()
	return line[:start] + "exec " + line[start:]
}

// hasSlash reports whether a part of a word contains a literal slash. Such a word names a file, and no builtin.
func hasSlash(part syntax.WordPart) bool {
	switch part := part.(type) {
	case *syntax.Lit:
		return strings.Contains(part.Value, "/")
	case *syntax.SglQuoted:
		return strings.Contains(part.Value, "/")
	case *syntax.DblQuoted:
		return slices.ContainsFunc(part.Parts, hasSlash)
	}
	return false
}

// findLastWords returns the words of the simple command at the end of stmt, or nil if the shell must outlive it.
func findLastWords(stmt *syntax.Stmt) []*syntax.Word {
	if stmt.Background || stmt.Negated || len(stmt.Redirs) > 0 {
		return nil
	}
	switch cmd := stmt.Cmd.(type) {
	case *syntax.CallExpr:
		return cmd.Args
	case *syntax.BinaryCmd:
		if cmd.Op == syntax.AndStmt || cmd.Op == syntax.OrStmt {
			return findLastWords(cmd.Y)
		}
	}
	return nil
}
