package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"strings"
)

// overlay holds the changed files.
type overlay struct {
	goRoot string
	texts  map[string]string // by path; an empty text omits the file
}

// applyEdits applies the lists of edits.go. It returns an error for each edit that does not fit.
func (o *overlay) applyEdits() error {
	var problems []error
	for _, r := range replacements {
		problems = append(problems, o.replaceText(r))
	}
	for _, p := range prologues {
		problems = append(problems, o.insertPrologue(p))
	}
	for _, pattern := range omitted {
		paths, err := filepath.Glob(pattern)
		for _, path := range paths {
			o.texts[path] = ""
		}
		problems = append(problems, err)
	}
	for _, file := range portable {
		text, err := o.readFile(file + "_other.go")
		_, o.texts[file+"_linux.go"], _ = strings.Cut(text, "\n") // without the build constraint
		problems = append(problems, err)
	}
	for file, source := range added {
		text, err := o.readFile("internal/test/sim/build/added/" + source + ".go.txt")
		o.texts[o.locateFile(file)] = text
		problems = append(problems, err)
	}
	return errors.Join(problems...)
}

func (o *overlay) locateFile(file string) string {
	if rest, isStandard := strings.CutPrefix(file, "go/"); isStandard {
		return filepath.Join(o.goRoot, "src", rest)
	}
	return file
}

func (o *overlay) readFile(path string) (string, error) {
	if text, isChanged := o.texts[path]; isChanged {
		return text, nil
	}
	text, err := os.ReadFile(path)
	return string(text), err
}

func (o *overlay) replaceText(r replacement) error {
	paths, err := filepath.Glob(o.locateFile(r.pattern))
	if err != nil {
		return err
	}
	isFound := false
	for _, path := range paths {
		text, err := o.readFile(path)
		if err != nil {
			return err
		}
		if strings.Contains(text, r.text) {
			o.texts[path], isFound = strings.ReplaceAll(text, r.text, strings.Replace(r.with, "@", r.text, 1)), true
		}
	}
	if !isFound {
		return fmt.Errorf("%s lacks %q: adapt edits.go", r.pattern, r.text)
	}
	return nil
}

// insertPrologue adds a prologue to the line on which its function begins, so that stack traces keep their line
// numbers.
func (o *overlay) insertPrologue(p prologue) error {
	folder := o.locateFile(p.pkg)
	paths, err := filepath.Glob(filepath.Join(folder, "*.go"))
	if err != nil {
		return err
	}
	name := p.function[strings.Index(p.function, ".")+1:]
	for _, path := range paths {
		text, err := o.readFile(path)
		if err != nil {
			return err
		}
		if !strings.Contains(text, " "+name+"(") || strings.HasSuffix(path, "_test.go") {
			continue
		}
		if isCompiled, _ := build.Default.MatchFile(folder, filepath.Base(path)); !isCompiled {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		if f := findFunction(file, p.function); f != nil {
			start := f.Body.Lbrace - file.FileStart + 1
			o.texts[path] = text[:start] + fillParameters(p.code, f) + ";" + text[start:]
			return nil
		}
	}
	return fmt.Errorf("%s lacks the function %s: adapt edits.go", p.pkg, p.function)
}

// findFunction returns the function with a name such as "Stop" or "Dialer.DialContext", or nil.
func findFunction(file *ast.File, name string) *ast.FuncDecl {
	for _, declaration := range file.Decls {
		f, isFunction := declaration.(*ast.FuncDecl)
		if !isFunction || f.Body == nil {
			continue
		}
		receiver := ""
		if f.Recv != nil {
			receiver = strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") + "."
		}
		if receiver+f.Name.Name == name {
			return f
		}
	}
	return nil
}

func fillParameters(code string, f *ast.FuncDecl) string {
	number := 0
	for _, field := range f.Type.Params.List {
		for _, name := range field.Names {
			number++
			code = strings.ReplaceAll(code, fmt.Sprint("$", number), name.Name)
		}
	}
	return code
}
