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

// checkImports reports imports that the row of a package does not allow, and packages without a row.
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
				imported, _ := strconv.Unquote(spec.Path.Value) // the parser has validated the literal
				if problem := r.checkImport(imported, file.test); problem != "" {
					problems = append(problems, fmt.Sprintf("%s: %s imports %s, %s", file.path, name, imported, problem))
				}
			}
		}
	}
	return problems
}

// checkUses reports uses of names that row.allowedNames does not allow. It applies only to imported packages
// that can open sockets. It compares names and not types.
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

// reachesNet reports whether a package of this module imports net, directly or through other packages of this module.
// Subpackages of net count too, except net/netip.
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

// namesOf returns the names that a file uses from the package imported as local. For a dot import it returns
// ".", because the names cannot be determined.
func namesOf(file *ast.File, local string) (names []string) {
	if local == "." {
		return []string{local}
	}
	ast.Inspect(file, func(node ast.Node) bool {
		if selected, ok := node.(*ast.SelectorExpr); ok {
			// x.Obj is set if a variable shadows the package.
			if x, ok := selected.X.(*ast.Ident); ok && x.Name == local && x.Obj == nil {
				names = append(names, selected.Sel.Name)
			}
		}
		return true
	})
	return names
}

// checkImport returns why an import is not allowed, or "". A test may import every package of this module,
// and testModules.
func (r row) checkImport(imported string, test bool) string {
	const no = "which the layout does not allow"
	if reason, bad := forbiddenEverywhere[imported]; bad {
		return no + " anywhere: " + reason
	}
	ours, isOurs := strings.CutPrefix(imported, module+"/")
	first, _, _ := strings.Cut(imported, "/")
	switch {
	case ours == "internal/problem": // each package may report problems
		return ""
	case isOurs && !test && !slices.Contains(strings.Fields(r.ownImports), ours):
		return no
	case isOurs:
		return ""
	case strings.Contains(first, "."):
		if isUnder(imported, r.externalImports) || test && isUnder(imported, testModules) {
			return ""
		}
		return no
	case !test && imported != "net/netip" && isUnder(imported, r.forbiddenImports):
		return no
	}
	return ""
}

// isUnder reports whether name equals one of the space-separated paths or is below one of them.
func isUnder(name, paths string) bool {
	return slices.ContainsFunc(strings.Fields(paths), func(path string) bool {
		return name == path || strings.HasPrefix(name, path+"/")
	})
}

// checkRows reports rows whose package does not exist.
func (t tree) checkRows(rows []row) (problems []string) {
	for _, r := range rows {
		if t.packages[r.pkg] == nil {
			problems = append(problems, fmt.Sprintf("the layout has a row for %s, which is no package", r.pkg))
		}
	}
	return problems
}
