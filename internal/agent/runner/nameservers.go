package runner

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/limit/pace"
)

// resolvConf lists the name servers of this host.
const resolvConf = "/etc/resolv.conf"

const (
	dnsPort = 53
	// maxNameServers is the number of name servers that a resolver uses, see resolv.conf(5).
	maxNameServers = 3
)

// resolvConfInterval is how often resolvConf is checked for changes. Go's resolver uses the same interval.
const resolvConfInterval = 5 * time.Second

// mustSendNameServers reports whether the runner must send the name servers. On Linux the network process is confined,
// and may be unable to read a file that appears or replaces /etc/resolv.conf after startup.
const mustSendNameServers = runtime.GOOS == "linux"

// sendNameServers sends the name servers in path to the network process, at first and after every change,
// until ctx ends.
func sendNameServers(ctx context.Context, l *link.Link, path string, pause time.Duration, logger *slog.Logger) {
	var lastSent []string
	for range pace.TickFromNow(ctx, pause) {
		// The file may be empty during a write. Keep the old servers in that case.
		if servers, err := readServers(path); err == nil && len(servers) > 0 && !slices.Equal(servers, lastSent) {
			if err := l.Send(&link.NameServers{Addresses: servers}); err != nil {
				if !errors.Is(err, link.ErrClosed) {
					logger.Error("cannot send the name servers to the network process", "error", err)
				}
				return
			}
			lastSent = servers
		}
	}
}

// readServers returns the name servers in a resolv.conf(5) file as HOST:PORT.
func readServers(path string) (servers []string, err error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(content)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0] != "nameserver" || len(servers) == maxNameServers {
			continue
		}
		// Ignore values that are not IP addresses, as the resolver does.
		if addr, err := netip.ParseAddr(fields[1]); err == nil && utf8.ValidString(fields[1]) {
			servers = append(servers, netip.AddrPortFrom(addr, dnsPort).String())
		}
	}
	return servers, nil
}
