package main

// convertAll returns the result of convert for each item. The list is never nil, so that JSON shows [] and not null.
func convertAll[T, V any](items []T, convert func(T) V) []V {
	all := make([]V, len(items))
	for i, item := range items {
		all[i] = convert(item)
	}
	return all
}

// namesWhere returns the names of the items for which match returns true.
func namesWhere[T any](items []T, match func(T) (name string, ok bool)) (names []string) {
	for _, item := range items {
		if name, ok := match(item); ok {
			names = append(names, name)
		}
	}
	return names
}

// tableOf returns the headings, followed by one row for each item.
func tableOf[T any](headings []string, items []T, rowOf func(T) []string) [][]string {
	return append([][]string{headings}, convertAll(items, rowOf)...)
}
