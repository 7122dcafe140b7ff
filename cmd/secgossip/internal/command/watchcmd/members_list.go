package watchcmd

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/pattern"
)

// hostListFlags holds the flags with which `members` generates a host list for another program, such as a proxy.
type hostListFlags struct {
	line, head    string
	path, command string
}

func (f *hostListFlags) addFlags(flags *pflag.FlagSet) {
	flags.StringVar(&f.line, "line", "", "print `TEXT` for each host, including failed and restarting hosts. "+
		"Placeholders: {name}, {addr}, {host} (the address as in a URL) and {v6} (6 for an IPv6 address)")
	flags.StringVar(&f.head, "head", "", "print `TEXT` before the --line output")
	flags.StringVar(&f.path, "write", "", "write the lines to `FILE` atomically, if they have changed")
	flags.StringVar(&f.command, "then", "",
		"run `COMMAND` after FILE has changed, and restore FILE if the command fails")
}

// linePlaceholders are the placeholders that --line accepts. Tags are excluded, because each host chooses its
// own tags and could inject text into another program's settings.
var linePlaceholders = []string{"{name}", "{addr}", "{host}", "{v6}"}

var placeholderPattern = pattern.New(`\{[^{}\s]*\}`)

func (f *hostListFlags) checkListFlags() error {
	switch {
	case f.line == "" && (f.head != "" || f.path != ""):
		return fmt.Errorf("%w: --head and --write require --line", session.ErrUsage)
	case f.path == "" && f.command != "":
		return fmt.Errorf("%w: --then requires --write", session.ErrUsage)
	}
	for _, name := range placeholderPattern().FindAllString(f.line, -1) {
		if !slices.Contains(linePlaceholders, name) {
			return fmt.Errorf("%w: --line: unknown placeholder %s; expected one of %s",
				session.ErrUsage, name, strings.Join(linePlaceholders, ", "))
		}
	}
	return nil
}

// expectedMembersText returns the header and a sorted line for each expected member that has an address.
func (f *hostListFlags) expectedMembersText(views []cluster.Member) string {
	var lines []string
	for _, v := range views {
		addr, err := netip.ParseAddr(v.Addr)
		if err != nil || !v.IsExpected() {
			continue
		}
		host, v6 := addr.String(), ""
		if addr.Is6() {
			host, v6 = "["+host+"]", "6"
		}
		lines = append(lines,
			strings.NewReplacer("{name}", term.SafeText(v.Name), "{addr}",
				addr.String(), "{host}", host, "{v6}", v6).Replace(f.line)+"\n")
	}
	slices.Sort(lines)
	if f.head != "" {
		lines = slices.Insert(lines, 0, strings.TrimSuffix(f.head, "\n")+"\n")
	}
	return strings.Join(lines, "")
}

// printList prints the host list, or updates the file of --write.
func printList(e *cli.Env, l hostListFlags, views []cluster.Member) error {
	text := l.expectedMembersText(views)
	if l.path == "" {
		_, err := fmt.Fprint(e.Stdout, text)
		return err
	}
	return updateListFile(e, l.path, text, l.command)
}
