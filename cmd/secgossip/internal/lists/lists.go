// Package lists converts and filters the lists that commands print.
package lists

// Convert returns the result of convert for each item. The list is never nil, so that JSON shows [] and not null.
func Convert[T, V any](items []T, convert func(T) V) []V {
	all := make([]V, len(items))
	for i, item := range items {
		all[i] = convert(item)
	}
	return all
}

// NamesWhere returns the names of the items for which match returns true.
func NamesWhere[T any](items []T, match func(T) (name string, ok bool)) (names []string) {
	for _, item := range items {
		if name, ok := match(item); ok {
			names = append(names, name)
		}
	}
	return names
}
