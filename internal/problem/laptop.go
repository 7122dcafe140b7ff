package problem

import (
	"slices"
	"strings"
)

// ForLaptop returns the fix for a home that has a client and no node. A fix names the commands for a host, because
// agents also send fixes. ForLaptop replaces these commands with the commands of a laptop.
func (f Fix) ForLaptop() Fix {
	f = slices.Clone(f)
	for i, part := range f {
		if line := findLaptopCommand(strings.Fields(part.Text)); part.IsCommand && line != "" {
			f[i] = Part{line, true, ""}
		}
	}
	return f
}

// findLaptopCommand returns the laptop's form of a command line, or "" if the line needs no change.
func findLaptopCommand(words []string) string {
	node, file := slices.Index(words, "node"), slices.Index(words, "--root-file")
	switch {
	case node > 0 && words[node-1] == "issue" && slices.Contains(words, "keeper"):
		return "secgossip invite " + words[node+1] + " --role keeper --via HOST"
	case slices.Equal(words, []string{"secgossip", "handlers", "runs"}):
		return "secgossip handlers runs --node NAME"
	case file < 0 || file+1 == len(words):
		return ""
	case slices.Contains(words, "renew"): // a new root key renews the issuing keys of all keepers
		return "secgossip pki rotate --again"
	}
	return strings.Join(slices.Replace(words, file, file+2, "--via", "HOST"), " ")
}
