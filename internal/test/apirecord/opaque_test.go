package main

import (
	"go/importer"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A struct's first unexported field breaks programs that compare it with cmp.Diff, which the compiler does not notice.
// Add only new types to the list.
func TestNoStructGainsItsFirstUnexportedField(t *testing.T) {
	opaque, err := os.ReadFile("testdata/opaque.txt")
	if err != nil {
		t.Fatal(err)
	}
	records, _ := filepath.Glob("../../../*/api_test.go")
	if len(records) == 0 {
		t.Fatal("found no recorded package")
	}
	packages := importer.ForCompiler(token.NewFileSet(), "gc", openExport)
	for _, record := range records {
		pkg, err := packages.Import("github.com/secgossip/secgossip/" + filepath.Base(filepath.Dir(record)))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range pkg.Scope().Names() {
			fields, isStruct := pkg.Scope().Lookup(name).Type().Underlying().(*types.Struct)
			if !isStruct || !token.IsExported(name) || slices.Contains(strings.Fields(string(opaque)), pkg.Name()+"."+name) {
				continue
			}
			for field := range fields.Fields() {
				if !field.Exported() {
					t.Errorf("%s.%s has the unexported field %s", pkg.Name(), name, field.Name())
				}
			}
		}
	}
}
