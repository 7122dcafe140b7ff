package recovery

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/firstseen"
)

// chooseByTime keeps the nodes that were members at Theft.Since, unless an honest keeper has evicted them or a trust
// list has invalidated their keys. If the plan corrects a trust list, it also keeps the nodes invited after that list.
func (p *planner) chooseByTime() error {
	members := make(map[pki.Name]*node)
	for _, n := range p.nodes {
		counts := p.trust.CheckListed(n.credential) == nil || n.EndedBy != pki.ListMark{} && p.isRecordRelevant(n.EndedBy)
		wasKnown := !n.FirstSeenAt().After(p.Since) && n.End.Add(pki.ReturnTime).After(p.Since) && n.Name != p.Name
		if counts && !p.trust.HasEnded(n.credential.SigningKey) && (wasKnown || p.isInvitedAfterList(n)) {
			members[n.Name] = n // a later node replaces an earlier node with the same name
		}
	}
	p.addLocalNode(members)
	p.findEvictions(members)
	for _, n := range members {
		n.wasMember, n.isStaying = true, n.eviction == nil
	}
	if own := members[p.LocalCredential.Name]; !own.isStaying {
		return fmt.Errorf("%w: keeper %s has evicted this host, so it would not stay", ErrNoRecords, own.eviction.Keeper)
	}
	return nil
}

// chooseByName keeps the nodes that the operator names. If the plan corrects a trust list, it also keeps the
// nodes that were invited after that list.
func (p *planner) chooseByName() error {
	members, named := make(map[pki.Name]*node), make(map[pki.Name]*node)
	for _, text := range p.Theft.Stay {
		n, err := p.findNamed(text)
		if err != nil {
			return err
		}
		named[n.Name] = n
	}
	p.addLocalNode(named)
	for _, n := range p.nodes {
		if named[n.Name] == n || named[n.Name] == nil && p.isInvitedAfterList(n) {
			members[n.Name] = n
		}
	}
	p.findEvictions(members)
	for _, n := range members {
		n.isStaying = named[n.Name] == n || n.eviction == nil
	}
	return nil
}

// findNamed returns the node for NAME or NAME=KEY.
func (p *planner) findNamed(text string) (*node, error) {
	name, prefix, _ := strings.Cut(strings.ToLower(strings.TrimSpace(text)), "=")
	if pki.Name(name) == p.Name && !p.IsCorrection {
		return nil, fmt.Errorf("%w: %s was stolen, and cannot stay", ErrTheft, p.Name)
	}
	var found []*node
	var choices []string
	for _, n := range p.nodes {
		digest := sha256.Sum256(n.Key[:])
		key := hex.EncodeToString(digest[:])
		if string(n.Name) != name || !strings.HasPrefix(key, prefix) || p.trust.HasEnded(n.credential.SigningKey) {
			continue
		}
		if p.isLocalNode(n) {
			return n, nil
		}
		found = append(found, n)
		choices = append(choices, fmt.Sprintf("%s=%s (known here since %s)", name, key[:16], formatTime(n.FirstSeenAt())))
	}
	switch len(found) {
	case 0:
		return nil, fmt.Errorf("%w: this host knows no node %.100q that can stay", ErrTheft, text)
	case 1:
		return found[0], nil
	}
	return nil, fmt.Errorf("%w: %d nodes are called %s; name one of %s", ErrTheft, len(found), name, strings.Join(choices[:min(len(choices), 5)], ", "))
}

// addLocalNode adds the node of this host. Its identity comes from the home, so an attacker who has stolen a keeper cannot
// have chosen it.
func (p *planner) addLocalNode(members map[pki.Name]*node) {
	i := slices.IndexFunc(p.nodes, p.isLocalNode)
	if i < 0 {
		own := &node{Identity: firstseen.Identity{Kind: pki.KindNode, Name: p.LocalCredential.Name, Key: [32]byte(p.LocalCredential.SigningKey), End: p.LocalCredential.NotAfter}}
		own.Milli = p.now.UnixMilli()
		i, p.nodes = len(p.nodes), append(p.nodes, own)
	}
	p.nodes[i].credential = p.LocalCredential
	members[p.LocalCredential.Name] = p.nodes[i]
}

// findEvictions collects the latest honest revocation of each subject, and marks the revoked nodes. A
// revocation is honest if this host had it before the theft, or if the root key or a keeper among members has
// signed it.
func (p *planner) findEvictions(members map[pki.Name]*node) {
	for i, one := range p.records.Revocations {
		keeper := members[one.Keeper]
		isByMember := keeper != nil && keeper.Key == one.KeeperKey
		isByRoot := one.Keeper != p.Name && p.trust.IsRootKey(one.Signer)
		isOld := !one.FirstSeenAt().After(p.Since)
		if !p.isRecordRelevant(one.EndedBy) || !isOld && (!isByMember && !isByRoot || p.records.IsRepetition(i)) {
			continue
		}
		p.evictions = slices.DeleteFunc(p.evictions, func(former firstseen.Revocation) bool {
			return former.Name == one.Name && former.Kind == one.Kind && former.Key == one.Key
		})
		p.evictions = append(p.evictions, one)
	}
	for _, n := range p.nodes {
		if i := slices.IndexFunc(p.evictions, func(r firstseen.Revocation) bool { return r.RevokesIdentity(&n.Identity, n.issueTime()) }); i >= 0 {
			n.eviction = &p.evictions[i]
		}
	}
}
