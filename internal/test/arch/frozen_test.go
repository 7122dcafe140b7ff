package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Other versions parse these phrases, so a rewording would break a cluster during its upgrade.
func TestFrozenPhrasesStay(t *testing.T) {
	list, err := os.ReadFile("testdata/frozen.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(list)) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		prefix, quoted, _ := strings.Cut(line, "\t")
		phrase, err := strconv.Unquote(quoted)
		if err != nil {
			t.Fatalf("got the line %q, want a path, a tab and a quoted phrase", line)
		}
		hasPhrase := func(text string) bool { return strings.Contains(text, phrase) }
		if phrase != "*" && !slices.ContainsFunc(readStrings(t, prefix), hasPhrase) {
			t.Errorf("no string in %s contains %q, which other versions read", prefix, phrase)
		}
	}
}

// readStrings returns the string literals of the product's files whose paths begin with prefix.
func readStrings(t *testing.T, prefix string) (texts []string) {
	names, err := filepath.Glob("../../../" + prefix + "*")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if filepath.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				text, _ := strconv.Unquote(literal.Value) // the parser has checked the literal
				texts = append(texts, text)
			}
		}
	}
	return texts
}
