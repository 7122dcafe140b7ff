package settings

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/problem"
)

// UnusedFile describes a program or a settings file that has no effect on the agent.
type UnusedFile struct {
	Path   string
	Reason string // a sentence that names the file
	Fix    string

	// Filters match the events for which the file would add a handler.
	Filters []handler.Filter

	// MayBeIntended reports whether the file is probably not meant as a handler, such as a library or a README.
	MayBeIntended bool
}

// String returns the reason and the fix.
func (f UnusedFile) String() string { return problem.JoinFix(f.Reason, f.Fix) }

// asError returns the reason and the fix as an error.
func (f UnusedFile) asError() error { return problem.WithFix(errors.New(f.Reason), f.Fix) }

// FiltersForAllNames returns the filters of an UnusedFile whose handlers are not known.
func FiltersForAllNames() []handler.Filter {
	return []handler.Filter{{Kind: handler.KindUser}, {Kind: handler.KindValue}}
}

// FilesNeedingReload returns the files in which s differs from the settings in use. It ignores comments, and all other
// changes that a reload would not apply.
func (s Settings) FilesNeedingReload(inUse Settings) (files []UnusedFile) {
	s, _ = s.WithFolderHandlers(nil)
	inUse, _ = inUse.WithFolderHandlers(nil)
	if len(s.changedKeys(inUse, atReload)) == 0 {
		return nil
	}
	present := inUse.listFilters()
	added := slices.DeleteFunc(s.listFilters(), func(f handler.Filter) bool { return slices.Contains(present, f) })
	current, before := s.reloadableValuesByFile(), inUse.reloadableValuesByFile()
	all := maps.Clone(current)
	maps.Copy(all, before)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if !current[path].hasSameTexts(before[path]) {
			files = append(files, UnusedFile{
				Path: path, Reason: fmt.Sprintf("%q has changed, but the agent has not been reloaded", path),
				Fix: "`secgossip reload`", Filters: added,
			})
		}
	}
	return files
}

// changedKeys returns the keys that apply at the given moment, and whose settings differ from before.
func (s Settings) changedKeys(before Settings, applies applyTime) (names []string) {
	earlier := before.keys()
	for i, k := range s.keys() {
		if k.applies == applies && !reflect.DeepEqual(k.pointer, earlier[i].pointer) {
			names = append(names, k.name)
		}
	}
	return names
}

func (s Settings) listFilters() (filters []handler.Filter) {
	for _, spec := range s.Handlers {
		filters = append(filters, spec.Filters...)
	}
	return filters
}

// reloadableValuesByFile returns the values that a reload applies, keyed by the path of their file.
func (s Settings) reloadableValuesByFile() map[string]Values {
	keys, byFile := s.keys(), make(map[string]Values)
	for _, value := range s.values {
		isReloadable := func(k key) bool { return k.name == value.key && k.applies == atReload }
		if value.file != "" && slices.ContainsFunc(keys, isReloadable) {
			byFile[value.file] = append(byFile[value.file], value)
		}
	}
	return byFile
}

// hasSameTexts reports whether v and other are equal except for their line numbers.
func (v Values) hasSameTexts(other Values) bool {
	return slices.EqualFunc(v, other, func(a, b Value) bool {
		return a.key == b.key && a.text == b.text && a.items.hasSameTexts(b.items)
	})
}
