package arch

import (
	"fmt"
	"go/ast"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
)

// checkImports holds every package to its row.
func (t tree) checkImports(rows []row) (problems []string) {
	table := make(map[string]row)
	for _, r := range rows {
		table[r.pkg] = r
	}
	for _, name := range slices.Sorted(maps.Keys(t.packages)) {
		pkg := t.packages[name]
		r, known := table[name]
		if !known && len(pkg.product()) > 0 {
			problems = append(problems, fmt.Sprintf("%s has no row in the layout", name))
			continue
		}
		for _, file := range pkg.files {
			for _, spec := range file.syntax.Imports {
				imported, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
				if problem := r.checkImport(imported, file.test); problem != "" {
					problems = append(problems, fmt.Sprintf("%s: %s imports %s, %s", file.path, name, imported, problem))
				}
			}
		}
	}
	return problems
}

// checkUses holds packages to the names that their rows allow of packages that can open
// sockets. It reads names and no types.
func (t tree) checkUses(rows []row) (problems []string) {
	for _, r := range rows {
		if r.allowedNames == nil || t.packages[r.pkg] == nil {
			continue
		}
		for _, file := range t.packages[r.pkg].product() {
			for _, spec := range file.syntax.Imports {
				imported, _ := strconv.Unquote(spec.Path.Value)
				ours, isOurs := strings.CutPrefix(imported, module+"/")
				if !isOurs || !t.reachesNet(ours, make(map[string]bool)) {
					continue
				}
				local := path.Base(ours)
				if spec.Name != nil {
					local = spec.Name.Name
				}
				for _, name := range namesOf(file.syntax, local) {
					if !slices.Contains(strings.Fields(r.allowedNames[ours]), name) {
						problems = append(problems, fmt.Sprintf("%s uses %s.%s: that package can open sockets, and the layout does not allow this name", file.path, local, name))
					}
				}
			}
		}
	}
	return problems
}

// reachesNet reports whether a package of ours, or one that it imports, imports net.
func (t tree) reachesNet(name string, seen map[string]bool) bool {
	pkg := t.packages[name]
	if pkg == nil || seen[name] {
		return false
	}
	seen[name] = true
	for _, file := range pkg.product() {
		for _, spec := range file.syntax.Imports {
			imported, _ := strconv.Unquote(spec.Path.Value)
			ours, isOurs := strings.CutPrefix(imported, module+"/")
			if imported != "net/netip" && isUnder(imported, "net") || isOurs && t.reachesNet(ours, seen) {
				return true
			}
		}
	}
	return false
}

// namesOf are the names that a file uses of the package that it calls local. Those of one
// that it imports with a dot cannot be told: that counts as the name of a dot.
func namesOf(file *ast.File, local string) (names []string) {
	if local == "." {
		return []string{local}
	}
	ast.Inspect(file, func(node ast.Node) bool {
		if selected, ok := node.(*ast.SelectorExpr); ok {
			// A variable of the same name hides the package.
			if x, ok := selected.X.(*ast.Ident); ok && x.Name == local && x.Obj == nil {
				names = append(names, selected.Sel.Name)
			}
		}
		return true
	})
	return names
}

// checkImport says what is wrong with an import, or nothing. A test may import all of
// ours that Go lets it, and the modules for tests.
func (r row) checkImport(imported string, test bool) string {
	const no = "which the layout does not allow"
	if reason, bad := forbiddenEverywhere[imported]; bad {
		return no + " anywhere: " + reason
	}
	ours, isOurs := strings.CutPrefix(imported, module+"/")
	first, _, _ := strings.Cut(imported, "/")
	switch {
	case isOurs && !test && !slices.Contains(strings.Fields(r.ownImports), ours):
		return no
	case isOurs:
		return ""
	case strings.Contains(first, "."):
		if isUnder(imported, r.externalImports) || test && isUnder(imported, testModules) {
			return ""
		}
		return no
	case !test && imported != "net/netip" && isUnder(imported, r.forbidden):
		return no
	}
	return ""
}

// isUnder reports whether a path is one of the given ones or below one.
func isUnder(name, paths string) bool {
	return slices.ContainsFunc(strings.Fields(paths), func(path string) bool {
		return name == path || strings.HasPrefix(name, path+"/")
	})
}

// checkRows finds rows whose package is gone, or misspelt.
func (t tree) checkRows(rows []row) (problems []string) {
	for _, r := range rows {
		if t.packages[r.pkg] == nil {
			problems = append(problems, fmt.Sprintf("the layout has a row for %s, which is no package", r.pkg))
		}
	}
	return problems
}
