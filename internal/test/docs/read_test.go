package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/pages"
)

// manualFolder is the working directory of each test. The cache of `go test` would miss a change of directory in
// TestMain, and then ignore changed pages.
const manualFolder = "../../../docs"

var compare, rows, firstColumn = pages.Compare, pages.Rows, pages.FirstColumn

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// allMatches returns the first capture group of every match of expression in text.
func allMatches(expression, text string) (found []string) {
	for _, match := range regexp.MustCompile(expression).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	return found
}

func firstCells(t *testing.T, document, heading string) (cells []string) {
	t.Helper()
	for _, row := range rows(t, document, heading) {
		cells = append(cells, row[0])
	}
	return cells
}

// helpFolder contains the long descriptions that `secgossip COMMAND --help` prints.
const helpFolder = "../cmd/secgossip/help/"

// readHelp returns the long descriptions of the commands whose names match pattern.
func readHelp(t *testing.T, pattern string) (text string) {
	t.Helper()
	files, err := filepath.Glob(helpFolder + "secgossip-" + pattern + ".txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("found %q (%v), want the help of %s", files, err, pattern)
	}
	for _, file := range files {
		text += read(t, file)
	}
	return text
}

// listedTerms returns the terms in the left column of the indented lists in a help text.
func listedTerms(help string) []string {
	return strings.Split(strings.Join(allMatches(`(?m)^  ([\w-]+(?:, [\w-]+)*)`, help), ", "), ", ")
}

// testsByName returns the source of each test and script, by name. It removes backslashes, so that messages
// in regular expressions match as plain text.
func testsByName(t *testing.T) map[string]string {
	t.Helper()
	tests := make(map[string]string)
	function := regexp.MustCompile(`(?ms)^func ((?:Test|Fuzz|Benchmark)\w+)\((?:[^\n]*}$|.*?^})`) // matches one-line and multi-line functions
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case strings.HasSuffix(path, "_test.go"):
			for _, match := range function.FindAllStringSubmatch(read(t, path), -1) {
				tests[match[1]] = strings.ReplaceAll(match[0], `\`, "")
			}
		case strings.HasSuffix(path, ".txtar"):
			tests["TestScripts/"+strings.TrimSuffix(filepath.Base(path), ".txtar")] = strings.ReplaceAll(read(t, path), `\`, "")
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return tests
}

// walk calls show for every syntax node of the package in dir, except in tests. dir may also be one file.
func walk(t *testing.T, dir string, show func(ast.Node)) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	if dir == "../cmd/secgossip" {
		for _, below := range []string{"cli", "agentlist", "newroot", "pkiflag", "startup", "command/*"} {
			more, _ := filepath.Glob(filepath.Join(dir, "internal", below, "*.go")) // the pattern is valid
			files = append(files, more...)
		}
	}
	if filepath.Ext(dir) == ".go" {
		files = []string{dir}
	}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(node ast.Node) bool {
			show(node)
			return true
		})
	}
}

// flagsOf returns the names of the flags that the package in dir defines with the methods ...Var and Func.
func flagsOf(t *testing.T, dir string) (flags []string) {
	walk(t, dir, func(node ast.Node) {
		call, ok := node.(*ast.CallExpr)
		switch {
		case ok && len(call.Args) >= 4 && strings.HasSuffix(method(call), "Var"):
			flags = append(flags, text(call.Args[1]))
		case ok && len(call.Args) == 3 && slices.Contains([]string{"Func", "Bool", "Int", "Duration"}, method(call)):
			flags = append(flags, text(call.Args[0]))
		}
	})
	return flags
}

// usesOf returns the command names in the package in dir. It reads the Use fields of cobra commands and the
// first argument of each call to cli.NewGroupCmd.
func usesOf(t *testing.T, dir string) (uses []string) {
	add := func(expr ast.Expr) {
		if use := text(expr); use != "" {
			uses = append(uses, strings.Fields(use)[0])
		}
	}
	walk(t, dir, func(node ast.Node) {
		switch node := node.(type) {
		case *ast.KeyValueExpr:
			if key, ok := node.Key.(*ast.Ident); ok && key.Name == "Use" {
				add(node.Value)
			}
		case *ast.CallExpr:
			if method(node) == "NewGroupCmd" {
				add(node.Args[0])
			}
		}
	})
	return uses
}

// logKeysOf returns the keys of the log attributes in the package in dir. It finds calls such as
// slog.String("key", value), and key-value pairs in logger calls, in []any literals and in appends to attrs.
func logKeysOf(t *testing.T, dir string) []string {
	keys := make(map[string]bool)
	pairs := func(list []ast.Expr) {
		for i := 0; i+1 < len(list) && text(list[i]) != ""; i += 2 {
			keys[text(list[i])] = true
		}
	}
	walk(t, dir, func(node ast.Node) {
		switch node := node.(type) {
		case *ast.CallExpr:
			name, args := method(node), node.Args
			if function, ok := node.Fun.(*ast.Ident); ok && function.Name == "append" {
				if list, ok := args[0].(*ast.Ident); ok && list.Name == "attrs" {
					pairs(args[1:])
				}
			}
			switch owner := owner(node); {
			case owner == "slog" && len(args) == 2:
				pairs(args)
			case !strings.HasSuffix(strings.ToLower(owner), "logger"):
			case name == "With":
				pairs(args)
			case slices.Contains([]string{"Debug", "Info", "Warn", "Error"}, name):
				pairs(args[1:])
			case name == "Log": // skip the context, the level and the message
				pairs(args[3:])
			}
		case *ast.CompositeLit:
			if list, ok := node.Type.(*ast.ArrayType); ok && list.Len == nil {
				if element, ok := list.Elt.(*ast.Ident); ok && element.Name == "any" {
					pairs(node.Elts)
				}
			}
		}
	})
	return slices.Collect(maps.Keys(keys))
}

// method returns the selected name in a call such as x.Name(), or "".
func method(call *ast.CallExpr) string {
	if selector, ok := call.Fun.(*ast.SelectorExpr); ok {
		return selector.Sel.Name
	}
	return ""
}

// owner returns the last name before the final dot of a call, such as "logger" in n.logger.Info().
func owner(call *ast.CallExpr) string {
	if selector, ok := call.Fun.(*ast.SelectorExpr); ok {
		switch x := selector.X.(type) {
		case *ast.Ident:
			return x.Name
		case *ast.SelectorExpr:
			return x.Sel.Name
		}
	}
	return ""
}

// text returns the value of a string literal, or "" for any other expression.
func text(expr ast.Expr) string {
	literal, ok := expr.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return ""
	}
	value, _ := strconv.Unquote(literal.Value) // the parser has validated the literal
	return value
}

// literalsOf returns the string literals in the code below dirs, except in tests. It also returns each
// concatenation of literals as one string.
func literalsOf(t *testing.T, dirs ...string) (texts []string) {
	t.Helper()
	var joined func(expr ast.Expr) string
	joined = func(expr ast.Expr) string {
		if sum, ok := expr.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
			return joined(sum.X) + joined(sum.Y)
		}
		return text(expr)
	}
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				walk(t, path, func(node ast.Node) {
					if expr, ok := node.(ast.Expr); ok {
						if text := joined(expr); text != "" {
							texts = append(texts, text)
						}
					}
				})
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return texts
}

// stringConstantsOf returns the string constants of the package in dir whose declaration satisfies isWanted.
func stringConstantsOf(t *testing.T, dir string, isWanted func(*ast.ValueSpec) bool) (values []string) {
	walk(t, dir, func(node ast.Node) {
		if spec, ok := node.(*ast.ValueSpec); ok && len(spec.Values) == 1 && text(spec.Values[0]) != "" && isWanted(spec) {
			values = append(values, text(spec.Values[0]))
		}
	})
	return values
}

// fieldsOf returns the values in a struct literal, by the name of their field.
func fieldsOf(literal *ast.CompositeLit) map[string]ast.Expr {
	fields := make(map[string]ast.Expr)
	for _, element := range literal.Elts {
		if field, ok := element.(*ast.KeyValueExpr); ok {
			fields[types.ExprString(field.Key)] = field.Value
		}
	}
	return fields
}
