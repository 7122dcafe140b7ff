package docs

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// parsePackage returns the documentation of the package in a folder of the module, and the folders of its imports by name.
func parsePackage(t *testing.T, dir string) (pkg *doc.Package, imports map[string]string) {
	t.Helper()
	names, _ := filepath.Glob(filepath.Join("..", dir, "*.go"))
	set, files := token.NewFileSet(), []*ast.File(nil)
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(set, name, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	pkg, err := doc.NewFromFiles(set, files, dir)
	if err != nil {
		t.Fatal(err)
	}
	imports = make(map[string]string)
	for _, imported := range pkg.Imports {
		if own, ok := strings.CutPrefix(imported, "github.com/secgossip/secgossip/"); ok && strings.Contains(own, "internal/") {
			imports[path.Base(own)] = own
		}
	}
	return pkg, imports
}

// go doc shows no methods for an alias of an internal type, so the comment of the alias must list them.
func TestAliasesListTheirMethods(t *testing.T) {
	for _, dir := range []string{"secgossip", "client", "home"} {
		public, imports := parsePackage(t, dir)
		for _, alias := range public.Types {
			target, ok := alias.Decl.Specs[0].(*ast.TypeSpec).Type.(*ast.SelectorExpr)
			if !ok || imports[target.X.(*ast.Ident).Name] == "" {
				continue
			}
			internal, _ := parsePackage(t, imports[target.X.(*ast.Ident).Name])
			for _, one := range internal.Types {
				for _, method := range one.Methods {
					if one.Name == target.Sel.Name && !strings.Contains(alias.Doc, "\t"+method.Name+"(") {
						t.Errorf("the comment of %s.%s does not list the method %s", dir, alias.Name, method.Name)
					}
				}
			}
		}
	}
}

func TestExamplesHaveAtMostTwentyLines(t *testing.T) {
	examples := regexp.MustCompile(`(?ms)^func Example.*?^}$`).FindAllString(read(t, "../client/example_test.go")+read(t, "../home/example_test.go"), -1)
	if len(examples) < 3 {
		t.Errorf("got %d examples, want at least 3", len(examples))
	}
	for _, example := range examples {
		if lines := strings.Split(example, "\n"); len(lines) > 20 {
			t.Errorf("%s has %d lines, want at most 20", lines[0], len(lines))
		}
	}
}
