package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// productFolders lists the folders whose code counts for the choice of seeds.
var productFolders = []string{"client", "cmd", "handler", "internal", "keyring", "pki", "rpcauth", "secgossip"}

// markBlocks makes each block of the product call kernel.MarkBlock. `go build -cover` ignores overlays.
func (o *overlay) markBlocks() error {
	count := 0
	for _, folder := range productFolders {
		err := filepath.WalkDir(folder, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case path == "internal/test" || entry.Name() == "testdata":
				return fs.SkipDir
			case filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go"):
				return nil
			}
			count, err = o.markFile(path, count)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// markFile numbers the blocks of a file from first on, and returns the next free number.
func (o *overlay) markFile(path string, first int) (int, error) {
	text, err := o.readFile(path)
	if err != nil || text == "" {
		return first, err
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
	if err != nil {
		return first, err
	}
	starts := listBlockStarts(file)
	insert := func(at token.Pos, code string) { text = text[:at-file.FileStart] + code + text[at-file.FileStart:] }
	for i, start := range slices.Backward(starts) {
		insert(start+1, fmt.Sprintf("simkernel.MarkBlock(%d);", first+i))
	}
	if len(starts) > 0 {
		insert(file.Name.End(), fmt.Sprintf("; import simkernel %q", module+"/internal/test/sim/kernel"))
		o.texts[path] = text
	}
	return first + len(starts), nil
}

// listBlockStarts returns the sorted positions of the braces and colons that begin a function or a branch.
func listBlockStarts(file *ast.File) (starts []token.Pos) {
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.FuncDecl:
			if node.Body != nil {
				starts = append(starts, node.Body.Lbrace)
			}
		case *ast.IfStmt:
			starts = append(starts, node.Body.Lbrace)
		case *ast.RangeStmt:
			starts = append(starts, node.Body.Lbrace)
		case *ast.CaseClause:
			starts = append(starts, node.Colon)
		case *ast.CommClause:
			starts = append(starts, node.Colon)
		}
	}
	slices.Sort(starts)
	return starts
}
