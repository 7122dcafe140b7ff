// Package doctor finds out why a host does not start or does not join. It checks nothing
// itself that an agent checks: it asks for all of that at once, and says of each problem how
// it comes about and which command mends it.
package doctor

import (
	"strings"

	"github.com/secgossip/secgossip/internal/home"
)

// What a Finding is about.
const (
	Settings    = "settings"    // the settings files
	Home        = "home"        // the data directory: files missing, damaged or mixed
	Permissions = "permissions" // who can read or change its files
	Certificate = "certificate" // expired, revoked
	Clock       = "clock"
	Limits      = "limits"    // of locked memory and open files
	Addresses   = "addresses" // that the agent listens on
	Names       = "names"     // looked up to join by
	Disk        = "disk"
	Handlers    = "handlers" // programs, and what confines them
	Agent       = "agent"    // does it run?
	Client      = "client"   // who asks
	Network     = "network"  // what gets through to other hosts, and from them
	Cluster     = "cluster"  // everything else that an agent reports
)

// Finding is one thing that is wrong.
type Finding struct {
	Check string `json:"check"` // one of the words above
	What  string `json:"what"`
	Cause string `json:"cause"`
	Next  string `json:"next"` // as package shell reads it
}

// splitErrors returns the errors that were joined in one.
func splitErrors(err error) (all []error) {
	if err == nil {
		return nil
	}
	// A hint for all of them says less than what is known of each.
	if problem, ok := err.(*home.Problem); ok {
		if parts := splitErrors(problem.Err); len(parts) > 1 {
			return parts
		}
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return []error{err}
	}
	var texts []string
	for _, one := range joined.Unwrap() {
		texts = append(texts, one.Error())
		all = append(all, splitErrors(one)...)
	}
	if err.Error() != strings.Join(texts, "\n") { // an error that wraps several
		return []error{err}
	}
	return all
}
