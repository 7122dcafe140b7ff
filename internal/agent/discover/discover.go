// Package discover finds the addresses through which a node joins the cluster.
//
// A [Finder] resolves join targets. A target is a host or address, srv:NAME for DNS SRV records, or
// exec:PROGRAM for a provider, which is a program that prints addresses. [Neighbours] finds nodes by
// multicast DNS. All results are untrusted, because the peer at an address must still prove that it belongs
// to the cluster.
package discover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"
)

// srvPrefix marks a target that is the name of SRV records (RFC 2782), as in srv:_secgossip._tcp.example.org.
const srvPrefix = "srv:"

const (
	// MaxAddresses limits the addresses that one target resolves to. The node dials each address, and a few
	// suffice to find the cluster.
	MaxAddresses = 64

	// lookupTimeout limits one SRV lookup.
	lookupTimeout = 5 * time.Second
)

// A Finder resolves join targets to addresses. The zero value uses the default resolver and runs no providers.
type Finder struct {
	// LookupSRV, if not nil, replaces net.DefaultResolver.LookupSRV.
	LookupSRV func(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
	// Run runs the provider of an exec: target and returns its addresses. It must accept only providers from
	// this host's settings.
	Run func(ctx context.Context, place string) ([]string, error)
}

// ErrProviderNotAllowed is returned for an exec: target that does not come from this host's own settings.
var ErrProviderNotAllowed = errors.New(
	"a program can be named only in the settings of its own host: --join, --retry-join")

// CheckTarget returns an error if the syntax of a join target is invalid.
func CheckTarget(place string) error {
	if strings.HasPrefix(place, execPrefix) {
		return checkProvider(place)
	}
	name, ok := strings.CutPrefix(place, srvPrefix)
	switch {
	case ok && (name == "" || len(name) > 255 || strings.ContainsAny(name, " \t\n:/")):
		return fmt.Errorf("%q: expected %sNAME, the name of SRV records", place, srvPrefix)
	case !ok && !isAddress(withoutZone(place)):
		return fmt.Errorf("%.64q: expected HOST, HOST:PORT, %sNAME or %s/PATH", place, srvPrefix, execPrefix)
	}
	return nil
}

// withoutZone removes the IPv6 zone from an address. Zones are allowed in the settings, but not in the output
// of a provider.
func withoutZone(address string) string {
	before, zone, _ := strings.Cut(address, "%")
	if i := strings.IndexByte(zone, ']'); i >= 0 {
		return before + zone[i:]
	}
	return before
}

// Find resolves the targets in order. Hosts and addresses are returned unchanged, because the node resolves
// host names itself. Find caches nothing, so call it before each join attempt. If some targets fail, it
// returns the other addresses together with the error.
func (f Finder) Find(ctx context.Context, places []string) ([]string, error) {
	var addresses []string
	var problems []error
	for _, place := range places {
		if _, _, ok := ParseProviderTarget(place); ok {
			found, err := f.runProvider(ctx, place)
			if err != nil {
				problems = append(problems, fmt.Errorf("asking %q: %w", targetName(place), err))
			}
			addresses = append(addresses, found...)
			continue
		}
		name, ok := strings.CutPrefix(place, srvPrefix)
		if !ok {
			addresses = append(addresses, place)
			continue
		}
		found, err := f.resolveSRV(ctx, name)
		if err != nil {
			problems = append(problems, fmt.Errorf("looking up %q: %w", place, err))
		}
		addresses = append(addresses, found...)
	}
	return addresses, errors.Join(problems...)
}

// runProvider returns the addresses from a provider. An empty result is an error.
func (f Finder) runProvider(ctx context.Context, place string) ([]string, error) {
	if f.Run == nil {
		return nil, ErrProviderNotAllowed
	}
	found, err := f.Run(ctx, place)
	if err == nil && len(found) == 0 {
		err = errors.New("it printed no address")
	}
	return found, err
}

// resolveSRV returns HOST:PORT for each SRV record, ordered by priority and weight.
func (f Finder) resolveSRV(ctx context.Context, name string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	lookup := f.LookupSRV
	if lookup == nil {
		lookup = net.DefaultResolver.LookupSRV
	}
	_, records, err := lookup(ctx, "", "", name)
	if len(records) == 0 && err != nil {
		return nil, err
	}
	var addresses []string
	for _, r := range records[:min(len(records), MaxAddresses)] {
		// The target "." means that the service is not available.
		if host := strings.TrimSuffix(r.Target, "."); host != "" && r.Port != 0 {
			addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(int(r.Port))))
		}
	}
	if len(addresses) == 0 {
		return nil, errors.New("the SRV records name no host")
	}
	return addresses, err // err reports records with invalid names
}
