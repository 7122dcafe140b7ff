package problem

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"mvdan.cc/sh/v3/syntax"
)

// formatterPattern matches the methods that take the arguments of Do.
var formatterPattern = regexp.MustCompile(`^([A-Z]\w*\.Wrap|e\.warn|e\.hint)$`)

// inspectProduct calls visit for each call of a function in the product's source.
func inspectProduct(t *testing.T, visit func(place string, name string, call *ast.CallExpr)) {
	t.Helper()
	if testing.Short() {
		t.Skip("parses the whole tree")
	}
	files := token.NewFileSet()
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.Contains(path, "testdata") {
			return err
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(node ast.Node) bool {
			if call, ok := node.(*ast.CallExpr); ok {
				name, isOurs := strings.CutPrefix(types.ExprString(call.Fun), "problem.")
				if method, ok := call.Fun.(*ast.SelectorExpr); ok && formatterPattern.MatchString(name) {
					name, isOurs = method.Sel.Name, true
				}
				if isOurs || file.Name.Name == "problem" {
					visit(files.Position(call.Pos()).String(), name, call)
				}
			}
			return true
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// prosePattern matches the marks of a sentence, which a shell would pass to the command as arguments.
var prosePattern = regexp.MustCompile(`[,.] | (or|and|the|with|then)\b`)

func TestCommandsOfFixesAreForAShell(t *testing.T) {
	count := 0
	inspectProduct(t, func(place, name string, call *ast.CallExpr) {
		index := 0
		if name == "WithCommand" {
			index = 1
		} else if !slices.Contains([]string{"Here", "OnKeeper", "OnRoot", "OnOther"}, name) {
			return
		}
		literal, ok := call.Args[index].(*ast.BasicLit)
		if !ok {
			return
		}
		count++
		template, _ := strconv.Unquote(literal.Value)
		line := Here(template, slices.Repeat([]any{"it's a (path)"}, 9)...)[0].Text
		_, err := syntax.NewParser().Parse(strings.NewReader(line), "")
		if err != nil || prosePattern.MatchString(template) {
			t.Errorf("%s: got %q (%v), want a command alone", place, template, err)
		}
	})
	if count < 50 {
		t.Errorf("got %d commands, want those of the whole product", count)
	}
}

func TestEachArgumentOfAFixHasItsPlace(t *testing.T) {
	textIndexes := map[string]int{"Do": 0, "New": 1, "WithFix": 1, "WithFixAfter": 2, "Wrap": 1, "warn": 0, "hint": 0}
	inspectProduct(t, func(place, name string, call *ast.CallExpr) {
		i, hasText := textIndexes[name]
		if !hasText || call.Ellipsis.IsValid() {
			return
		}
		text := ""
		ast.Inspect(call.Args[i], func(node ast.Node) bool {
			if literal, ok := node.(*ast.BasicLit); ok {
				text += literal.Value
			}
			return true
		})
		if got, want := strings.Count(text, "{}"), len(call.Args)-i-1; got != want {
			t.Errorf("%s: got %d places, want %d", place, got, want)
		}
		if strings.Contains(text, "`secgossip ") {
			t.Errorf("%s: got a command in the text %s, want it in an argument", place, text)
		}
	})
}

func TestEachCallPassesTheArgumentsOfItsDeclaration(t *testing.T) {
	needed := make(map[string]int) // by the name of the variable
	paths, _ := filepath.Glob("of_*.go")
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		name := ""
		ast.Inspect(file, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.ValueSpec:
				name = node.Names[0].Name
			case *ast.BasicLit:
				for _, placeholder := range regexp.MustCompile(`\{\d\}`).FindAllString(node.Value, -1) {
					needed[name] = max(needed[name], int(placeholder[1]-'0'))
				}
			}
			return true
		})
	}
	if needed["NoAnswer"] != 1 {
		t.Fatalf("got %v, want the declarations", needed)
	}
	inspectProduct(t, func(place, name string, call *ast.CallExpr) {
		if declared, ok := strings.CutSuffix(name, ".New"); ok && len(call.Args) < needed[declared] {
			t.Errorf("%s: got %d arguments, want %d", place, len(call.Args), needed[declared])
		}
	})
}
