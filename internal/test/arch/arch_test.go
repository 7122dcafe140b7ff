// Package arch tests the source tree itself: the order of layers, and the rules that security depends on.
//
// The order of layers is the table in docs/internals/architecture.md. The other rules for imports are in
// layout_test.go.
package arch

import (
	"go/ast"
	"io/fs"
	"os"
	"testing"
)

// module is the path of this Go module.
const module = "github.com/secgossip/secgossip"

// checks maps the description of each rule to the function that returns its violations.
var checks = map[string]func(tree) []string{
	"imports follow the layout":         tree.checkImports,
	"the runner opens no socket":        tree.checkRunner,
	"rules name existing packages":      tree.checkRules,
	"every package has a comment":       tree.checkComments,
	"no code reads our own sentences":   tree.checkSentences,
	"nothing runs before main":          tree.checkInit,
	"memberlist decides no security":    tree.checkMemberlist,
	"one function signs identities":     tree.checkSigning,
	"one function decides revocations":  tree.checkRevocation,
	"no file names a machine's folders": tree.checkPaths,
}

func TestTreeKeepsTheRules(t *testing.T) {
	tree, err := readTree(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	if len(tree.packages) < 5 {
		t.Fatalf("found %d packages: this is not the tree", len(tree.packages))
	}
	for claim, check := range checks {
		t.Run(claim, func(t *testing.T) {
			for _, problem := range check(tree) {
				t.Error(problem)
			}
		})
	}
}

// tree is the parsed source tree.
type tree struct {
	files          fs.FS
	names          []string           // paths of all files that .gitignore does not exclude
	ignorePatterns []string           // patterns from .gitignore
	packages       map[string]*folder // by path
}

// folder is one package with its tests.
type folder struct {
	path  string
	files []source
}

// source is one Go file.
type source struct {
	path        string
	syntax      *ast.File
	test        bool
	isGenerated bool
}
