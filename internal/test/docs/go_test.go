package docs

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// parsePackage returns the documentation of the package in a folder of the module, and the folders of its imports by
// name.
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

// listedMembers returns the names at the start of the indented lines of a comment. A line may list several names.
func listedMembers(comment string) []string {
	return strings.Split(strings.Join(allMatches(`(?m)^\t([A-Z]\w*(?:, [A-Z]\w*)*)`, comment), ", "), ", ")
}

// go doc shows no fields and methods for an alias of an internal type, so the comment of the alias must list them.
func TestAliasesListTheirFieldsAndMethods(t *testing.T) {
	t.Chdir(manualFolder)
	count := 0
	for _, dir := range []string{"secgossip", "client", "home"} {
		public, imports := parsePackage(t, dir)
		for _, alias := range public.Types {
			if want := hiddenMembers(t, alias, imports); len(want) > 0 {
				compare(t, "the comment of "+dir+"."+alias.Name, listedMembers(alias.Doc), want)
				count++
			}
		}
	}
	if count < 20 {
		t.Errorf("found %d aliases with fields or methods, want at least 20", count)
	}
}

// hiddenMembers returns the exported fields and methods of an alias of an internal type, or nil for another type.
func hiddenMembers(t *testing.T, alias *doc.Type, imports map[string]string) (names []string) {
	target, ok := alias.Decl.Specs[0].(*ast.TypeSpec).Type.(*ast.SelectorExpr)
	if !ok || imports[types.ExprString(target.X)] == "" {
		return nil
	}
	internal, imports := parsePackage(t, imports[types.ExprString(target.X)])
	hidden := internal.Types[slices.IndexFunc(internal.Types, func(d *doc.Type) bool { return d.Name == target.Sel.Name })]
	members := new(ast.FieldList) // package doc has removed the unexported members
	switch declared := hidden.Decl.Specs[0].(*ast.TypeSpec).Type.(type) {
	case *ast.SelectorExpr:
		return hiddenMembers(t, hidden, imports)
	case *ast.StructType:
		members = declared.Fields
	case *ast.InterfaceType:
		members = declared.Methods
	}
	for _, member := range members.List {
		if member.Names == nil {
			names = append(names, strings.TrimPrefix(path.Ext("."+types.ExprString(member.Type)), "."))
		}
		for _, name := range member.Names {
			names = append(names, name.Name)
		}
	}
	for _, method := range hidden.Methods {
		names = append(names, method.Name)
	}
	return names
}

func TestSupportedGoNamesExist(t *testing.T) {
	t.Chdir(manualFolder)
	_, section, _ := strings.Cut(read(t, "reference/api.md"), "### Supported names")
	section, _, _ = strings.Cut(section, "\n#")
	rows := allMatches("(?m)^\\| (`.*)", section)
	if len(rows) == 0 {
		t.Fatal("api.md has no table of supported names")
	}
	for _, row := range rows {
		names := allMatches("`([^`]+)`", row)
		pkg, _ := parsePackage(t, names[0])
		exported := listExportedNames(pkg)
		for _, name := range names[1:] {
			if !slices.Contains(exported, name) {
				t.Errorf("api.md lists %s.%s, which does not exist", names[0], name)
			}
		}
	}
}

// listExportedNames returns the top-level names of a package, and its methods and fields as TYPE.NAME.
func listExportedNames(pkg *doc.Package) (names []string) {
	values, funcs := slices.Concat(pkg.Consts, pkg.Vars), pkg.Funcs
	for _, declared := range pkg.Types {
		names = append(names, declared.Name)
		values = slices.Concat(values, declared.Consts, declared.Vars)
		funcs = slices.Concat(funcs, declared.Funcs)
		for _, method := range declared.Methods {
			names = append(names, declared.Name+"."+method.Name)
		}
		if fields, ok := declared.Decl.Specs[0].(*ast.TypeSpec).Type.(*ast.StructType); ok {
			for _, field := range fields.Fields.List {
				for _, name := range field.Names {
					names = append(names, declared.Name+"."+name.Name)
				}
			}
		}
	}
	for _, value := range values {
		names = append(names, value.Names...)
	}
	for _, function := range funcs {
		names = append(names, function.Name)
	}
	return names
}
