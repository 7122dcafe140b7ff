package via

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os/exec"
	"strconv"
	"strings"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
)

// target is a destination in a form that ssh understands.
type target struct {
	argument string // for ssh
	host     string // name, alias or IP address
}

// CheckDestination returns a usage error unless text names one host for ssh.
func CheckDestination(text string) error {
	_, err := parseDestination(text)
	return err
}

// parseDestination returns a usage error if ssh, or a shell that ssh starts, could read the text as more than a host.
func parseDestination(text string) (target, error) {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-@:/[]"
	isOther := func(r rune) bool { return !strings.ContainsRune(allowed, r) }
	t := target{text, text[strings.LastIndexByte(text, '@')+1:]}
	// Outside a URL, ssh takes a port or brackets for a part of the name.
	if !strings.HasPrefix(text, "ssh://") && (strings.Count(t.host, ":") == 1 || strings.Contains(t.host, "[")) {
		t.argument = "ssh://" + text
	}
	if strings.HasPrefix(t.argument, "ssh://") {
		t.host = hostOfURL(t.argument)
	}
	if t.host == "" || t.host[0] == '-' || text[0] == '-' || strings.ContainsFunc(text, isOther) {
		return target{}, problem.New(
			fmt.Errorf("%w: --via %.80q: want [USER@]HOST, [USER@]HOST:PORT or [USER@][IPv6]:PORT",
				session.ErrUsage, text),
			"put other options into the settings of ssh, ~/.ssh/config")
	}
	return t, nil
}

// hostOfURL returns the host of a URL for ssh. It returns "" if the URL has a path or an invalid port.
func hostOfURL(text string) string {
	address, err := url.Parse(text)
	if err != nil || len(address.Path) > len("/") {
		return ""
	}
	if port, err := strconv.ParseUint(cmp.Or(address.Port(), "22"), 10, 16); err != nil || port == 0 {
		return ""
	}
	return address.Hostname()
}

// resolveAlias returns the name or IP address that the settings of ssh give to the host.
func (t target) resolveAlias(ctx context.Context) string {
	if net.ParseIP(t.host) != nil {
		return t.host
	}
	config, _ := exec.CommandContext(ctx, "ssh", "-G", "--", t.argument).Output() // the login reports a failure
	for line := range strings.Lines(string(config)) {
		if words := strings.Fields(line); len(words) == 2 && words[0] == "hostname" {
			return words[1]
		}
	}
	return t.host
}

// PublicIP returns the address of the host if that is a public IP address, and otherwise the zero address.
func (h *Host) PublicIP() netip.Addr {
	if addr, _ := netip.ParseAddr(h.address); scalar.IsPublicIP(addr) {
		return addr.Unmap()
	}
	return netip.Addr{}
}

// findAddress returns the name or IP address at which the laptop should call the host's agent.
func (h *Host) findAddress(_ context.Context, setup Setup) string {
	if advertised := setup.Settings.Advertise; len(advertised) > 0 {
		bare, _, _ := net.SplitHostPort(advertised[0]) // empty without a port
		return cmp.Or(bare, strings.Trim(advertised[0], "[]"))
	}
	return h.address
}
