package arch

import (
	"fmt"
	"go/ast"
	"go/token"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// checkComments reports packages without a package comment.
func (t tree) checkComments() (problems []string) {
	for _, name := range slices.Sorted(maps.Keys(t.packages)) {
		files := t.packages[name].files
		written := slices.ContainsFunc(files, func(f source) bool { return !f.isGenerated })
		if written && !slices.ContainsFunc(files, hasPackageComment) {
			problems = append(problems, fmt.Sprintf("%s has no package comment", name))
		}
	}
	return problems
}

func hasPackageComment(f source) bool {
	name, text := f.syntax.Name.Name, f.syntax.Doc.Text()
	return strings.HasPrefix(text, "Package "+name+" ") || name == "main" && text != ""
}

// checkInit reports init functions, except in generated code.
func (t tree) checkInit() (problems []string) {
	for file := range t.handwrittenFiles() {
		for _, declared := range file.syntax.Decls {
			f, ok := declared.(*ast.FuncDecl)
			if ok && f.Recv == nil && f.Name.Name == "init" {
				problems = append(problems, fmt.Sprintf("%s has an init function: let main call it", file.path))
			}
		}
	}
	return problems
}

// memberlistOff lists the memberlist settings that must stay zero, because they enable memberlist's own
// encryption or framing.
var memberlistOff = []string{"SecretKey", "EnableCompression", "Label", "SkipInboundLabelCheck"}

// memberlistNever lists the names in memberlist that encrypt or open sockets.
var memberlistNever = []string{"NewKeyring", "NewNetTransport", "NetTransport", "NetTransportConfig"}

// checkMemberlist reports uses of memberlistOff and memberlistNever in product files that import memberlist.
// It compares names and not types.
func (t tree) checkMemberlist() (problems []string) {
	for file := range t.handwrittenFiles() {
		if file.test || !slices.ContainsFunc(file.syntax.Imports, isMemberlist) {
			continue
		}
		ast.Inspect(file.syntax, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.SelectorExpr:
				if nameOf(node.X) == "memberlist" && slices.Contains(memberlistNever, node.Sel.Name) {
					problems = append(problems, fmt.Sprintf("%s uses memberlist.%s: keys and sockets are ours", file.path, node.Sel.Name))
				}
			case *ast.KeyValueExpr:
				problems = append(problems, checkSettingIsOff(file.path, nameOf(node.Key), node.Value)...)
			case *ast.AssignStmt:
				for i := range min(len(node.Lhs), len(node.Rhs)) {
					problems = append(problems, checkSettingIsOff(file.path, nameOf(node.Lhs[i]), node.Rhs[i])...)
				}
			}
			return true
		})
	}
	return problems
}

func checkSettingIsOff(path, field string, value ast.Expr) []string {
	if !slices.Contains(memberlistOff, field) || isZero(value) {
		return nil
	}
	return []string{fmt.Sprintf("%s sets memberlist's %s: it stays off, see the design of packets", path, field)}
}

func isZero(value ast.Expr) bool {
	if literal, ok := value.(*ast.BasicLit); ok {
		return literal.Kind == token.STRING && len(literal.Value) == len(`""`)
	}
	return nameOf(value) == "nil" || nameOf(value) == "false"
}

// nameOf returns the name of an identifier or the last part of a selector expression.
func nameOf(expression ast.Expr) string {
	switch e := expression.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

func isMemberlist(spec *ast.ImportSpec) bool {
	imported, _ := strconv.Unquote(spec.Path.Value) // the parser has validated the literal
	return imported == "github.com/hashicorp/memberlist"
}

// handwrittenFiles iterates over the files that are not generated, sorted by package.
func (t tree) handwrittenFiles() func(yield func(source) bool) {
	return func(yield func(source) bool) {
		for _, name := range slices.Sorted(maps.Keys(t.packages)) {
			for _, file := range t.packages[name].files {
				if !file.isGenerated && !yield(file) {
					return
				}
			}
		}
	}
}
