package cmdline

import (
	"slices"

	"mvdan.cc/sh/v3/syntax"
)

// This file finds the `&&` lists that hide a failure. With -e, a shell stops only if the last command of a list fails.

// FindUncheckedList returns the line number of the first `&&` list whose failure `bash -e` would ignore, or 0. It
// accepts each list that has `||` or is a condition, tests before a single command, and a script with `set +e`.
func FindUncheckedList(script string) (line int) {
	// POSIX syntax would split `[[ a && b ]]` into a list.
	file, err := parseAs(syntax.LangBash, script)
	if err != nil || ignoresErrors(file) {
		return 0
	}
	isCondition := make(map[*syntax.Stmt]bool)
	isFinal := make(map[*syntax.Stmt]bool) // the statement sets the exit code of a script, a function or a subshell
	syntax.Walk(file, func(node syntax.Node) bool {
		for _, condition := range listConditions(node) {
			isCondition[condition] = true
		}
		for _, final := range listFinalStatements(node, isFinal) {
			isFinal[final] = true
		}
		stmt, ok := node.(*syntax.Stmt)
		if ok && isCondition[stmt] {
			return false
		}
		if ok && line == 0 && !isFinal[stmt] && canHideFailure(stmt) {
			line = int(stmt.Pos().Line())
		}
		return true
	})
	return line
}

// ignoresErrors reports whether a script has `set +e`.
func ignoresErrors(file *syntax.File) bool {
	for node := range syntax.Preorder(file) {
		if command, ok := node.(syntax.Command); ok && slices.Contains(listOptions(command), "+errexit") {
			return true
		}
	}
	return false
}

// listFinalStatements returns the statements that node makes final. isFinal has the results for the nodes above it.
func listFinalStatements(node syntax.Node, isFinal map[*syntax.Stmt]bool) []*syntax.Stmt {
	switch node := node.(type) {
	case *syntax.File:
		return takeLast(node.Stmts)
	case *syntax.Subshell:
		return takeLast(node.Stmts)
	case *syntax.CmdSubst:
		return takeLast(node.Stmts)
	case *syntax.ProcSubst:
		return takeLast(node.Stmts)
	case *syntax.FuncDecl:
		return []*syntax.Stmt{node.Body}
	case *syntax.CoprocClause:
		return []*syntax.Stmt{node.Stmt}
	case *syntax.BinaryCmd:
		if isPipe(node) { // each side is a subshell
			return []*syntax.Stmt{node.X, node.Y}
		}
	case *syntax.Stmt:
		if isFinal[node] || node.Background { // a background job is a subshell
			return append(listEndings(node.Cmd), node)
		}
	}
	return nil
}

// listEndings returns the statements whose exit code can become that of a compound command. A loop has none, because it
// continues after its last statement.
func listEndings(command syntax.Command) (endings []*syntax.Stmt) {
	switch command := command.(type) {
	case *syntax.Block:
		return takeLast(command.Stmts)
	case *syntax.BinaryCmd:
		return []*syntax.Stmt{command.Y}
	case *syntax.TimeClause:
		return []*syntax.Stmt{command.Stmt}
	case *syntax.IfClause:
		for branch := command; branch != nil; branch = branch.Else {
			endings = append(endings, takeLast(branch.Then)...)
		}
	case *syntax.CaseClause:
		for i, item := range command.Items {
			if item.Op == syntax.Break || i == len(command.Items)-1 { // `;&` and `;;&` continue
				endings = append(endings, takeLast(item.Stmts)...)
			}
		}
	}
	return endings
}

func takeLast(stmts []*syntax.Stmt) []*syntax.Stmt {
	return slices.Clone(stmts[max(0, len(stmts)-1):])
}

// canHideFailure reports whether stmt is a list with only `&&`, unless it only guards one command with tests.
func canHideFailure(stmt *syntax.Stmt) bool {
	parts := splitAtAnd(stmt)
	if first, ok := parts[0].Cmd.(*syntax.BinaryCmd); len(parts) == 1 || (ok && first.Op == syntax.OrStmt) {
		return false
	}
	// If the last part is a test too, the list is an assertion, and the shell checks only that last test.
	last := len(parts) - 1
	return slices.ContainsFunc(parts[:last], isWork) || isTest(parts[last].Cmd)
}

// splitAtAnd returns the parts of stmt between its `&&`. The first part includes all up to the last `||`.
func splitAtAnd(stmt *syntax.Stmt) []*syntax.Stmt {
	if list, ok := stmt.Cmd.(*syntax.BinaryCmd); ok && list.Op == syntax.AndStmt {
		return append(splitAtAnd(list.X), list.Y)
	}
	return []*syntax.Stmt{stmt}
}

// isWork reports whether a non-zero exit code of stmt is a failure, and not the answer to a question.
func isWork(stmt *syntax.Stmt) bool {
	_, isArithmetic := stmt.Cmd.(*syntax.ArithmCmd)
	return !stmt.Negated && !isArithmetic && !isTest(stmt.Cmd)
}

func isTest(command syntax.Command) bool {
	_, isKeyword := command.(*syntax.TestClause)
	return isKeyword || programOf(command) == "[" || programOf(command) == "test"
}
