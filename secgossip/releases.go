package secgossip

import (
	"context"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// releaseTimeout is how long AwaitMembers waits for the versions of development builds.
const releaseTimeout = 500 * time.Millisecond

// awaitReleases fetches the versions that are missing from the records of members. It does nothing if
// Config.Release is empty, because such a program probably displays no versions.
func (n *Node) awaitReleases(ctx context.Context) {
	if n.config.Release == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	n.requests.FetchReleases(ctx, n.roster.ValidPeers(), func(name pki.Name) bool {
		live, _ := n.members.LivePeer(name)
		return live != nil && name != n.config.Identity.Name
	})
}

// addFullRelease returns m with the version of a development build, if that version is known.
func (n *Node) addFullRelease(m Member) Member {
	if m.Release != "" {
		return m
	}
	if name := pki.Name(m.Name); name == n.config.Identity.Name {
		m.Release = n.config.Release
	} else if peer := n.roster.Get(name); peer != nil {
		m.Release = n.requests.Release(peer)
	}
	return m
}
