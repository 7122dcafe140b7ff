package arch

import (
	"fmt"
	"go/ast"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// maxFunctionFields is the maximum number of fields of configurations that are functions. The public packages have
// 30 of them, which must stay.
const maxFunctionFields = 40

// checkFunctionFields reports if the configurations of the product have too many fields that are functions.
func (t tree) checkFunctionFields() []string {
	fields := t.listFunctionFields()
	if len(fields) <= maxFunctionFields {
		return nil
	}
	return []string{fmt.Sprintf("%d fields of configurations are functions, want at most %d: "+
		"pass the neighbour as an interface, or add a method to its interface:\n%s",
		len(fields), maxFunctionFields, strings.Join(fields, "\n"))}
}

// listFunctionFields returns the fields of configurations that are functions. A configuration is a struct whose name
// ends in Config or Options, or a struct that a configuration embeds.
func (t tree) listFunctionFields() (found []string) {
	types := make(map[string]ast.Expr) // by package and name, as in "local.Self"
	var configs []string
	for file := range t.handwrittenFiles() {
		if file.test || strings.HasPrefix(file.path, "internal/test/") {
			continue
		}
		for node := range ast.Preorder(file.syntax) {
			if spec, ok := node.(*ast.TypeSpec); ok {
				name := path.Base(path.Dir(file.path)) + "." + spec.Name.Name
				types[name] = spec.Type
				if lower := strings.ToLower(name); strings.HasSuffix(lower, "config") || strings.HasSuffix(lower, "options") {
					configs = append(configs, name)
				}
			}
		}
	}
	for i := 0; i < len(configs); i++ {
		config, ok := types[configs[i]].(*ast.StructType)
		if !ok {
			continue
		}
		pkg, _, _ := strings.Cut(configs[i], ".")
		for _, field := range config.Fields.List {
			typeName := pkg + "." + nameOf(field.Type)
			if selector, ok := field.Type.(*ast.SelectorExpr); ok {
				typeName = nameOf(selector.X) + "." + selector.Sel.Name
			}
			if field.Names == nil && !slices.Contains(configs, typeName) {
				configs = append(configs, typeName)
			}
			for _, name := range field.Names {
				if isFunction(field.Type) || isFunction(types[typeName]) {
					found = append(found, configs[i]+"."+name.Name)
				}
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found) // files for different systems may declare the same type
}

func isFunction(declared ast.Expr) bool {
	_, ok := declared.(*ast.FuncType)
	return ok
}

func TestNamedAndEmbeddedFunctionsCount(t *testing.T) {
	tree, err := readTree(fstest.MapFS{
		"a/a.go": {Data: []byte(`package a
			type hook func()
			type Config struct { b.Shared; Plain, Other func(); Named hook; Part interface{ Run() }; Size int }
			type startOptions struct { b.Shared; foreign b.Hook }
			type state struct { callback func() }`)},
		"b/b.go":      {Data: []byte("package b; type Hook func(); type Shared struct { Now func() }")},
		"b/b_test.go": {Data: []byte("package b; type testConfig struct { hook func() }")},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"a.Config.Named", "a.Config.Other", "a.Config.Plain", "a.startOptions.foreign", "b.Shared.Now"}
	if got := tree.listFunctionFields(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
