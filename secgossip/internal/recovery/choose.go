package recovery

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/firstseen"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// chooseNodes decides which nodes stay. These are the nodes that the operator names, and the members at Theft.Since
// that no honest keeper has evicted. If the plan corrects a trust list, the nodes invited after that list stay, too.
func (p *planner) chooseNodes() error {
	members := make(map[pki.Name]*node)
	for _, n := range p.nodes {
		if p.wasMember(n) || p.isInvitedAfterList(n) {
			members[n.Name] = n // a later node replaces an earlier node with the same name
		}
	}
	for _, text := range p.Theft.Stay {
		n, err := p.findNamed(text, members)
		if err != nil {
			return err
		}
		n.isNamed, members[n.Name] = true, n
	}
	own := p.addLocalNode(members)
	for _, name := range p.Without {
		if err := p.exclude(name, members); err != nil {
			return err
		}
	}
	p.findEvictions(members)
	for _, n := range members {
		// A corrected list does not cancel an eviction from after the first list.
		canReturn := n.isNamed || n == own && p.Since.IsZero()
		n.wasMember = !p.Since.IsZero()
		n.isStaying = n.eviction == nil || canReturn && !(p.IsCorrection && n.isRevokedSinceList(p.records))
	}
	if !own.isStaying {
		return fmt.Errorf("%w: keeper %s has evicted this host, so it would not stay",
			ErrNoRecords, own.eviction.Keeper)
	}
	return nil
}

// wasMember reports whether a node was a member at Theft.Since, and no trust list has invalidated its key.
func (p *planner) wasMember(n *node) bool {
	counts := p.trust.CheckListed(n.credential) == nil || n.EndedBy != pki.ListMark{} && p.isRecordRelevant(n.EndedBy)
	wasKnown := !n.FirstSeenAt().After(p.Since) && n.End.Add(pki.ReturnTime).After(p.Since) && n.Name != p.Name
	return counts && wasKnown && !p.trust.HasEnded(n.credential.SigningKey)
}

// exclude marks the nodes with a name from Theft.Without as excluded. It also adds an eviction by the root
// key, so that a later correction of the list does not readmit the name.
func (p *planner) exclude(name pki.Name, members map[pki.Name]*node) error {
	chosen := members[name]
	switch {
	case name == p.LocalCredential.Name:
		return fmt.Errorf("%w: this host is %s; run the command on a host that stays", ErrTheft, name)
	case chosen != nil && chosen.isNamed:
		return fmt.Errorf("%w: %s cannot both stay and be left out", ErrTheft, name)
	case name == p.Name:
		return nil
	}
	nodes := slices.DeleteFunc(slices.Clone(p.nodes), func(n *node) bool { return n.Name != name })
	if len(nodes) == 0 {
		return fmt.Errorf("%w: this agent knows no host %s to leave out", ErrTheft, name)
	}
	eviction := wire.Revocation{
		Subject: wire.Subject{Kind: wire.KindNode, Name: string(name)}, Verb: wire.VerbEvict, IssuedBefore: p.now,
	}
	if former := slices.DeleteFunc(slices.Clone(nodes), p.isInvitedAfterList); p.IsCorrection && len(former) > 0 {
		// The operator repeats the command, and may have set up another host with this name in the meantime.
		nodes, eviction.IssuedBefore = former, p.listedAt
	}
	for _, n := range nodes {
		n.isExcluded = true
	}
	subject := nodes[len(nodes)-1]
	if chosen != nil && chosen.isExcluded {
		subject = chosen
		delete(members, name)
	}
	eviction.Key = subject.Key
	if issued := subject.issueTime(); p.isInvitedAfterList(subject) && !issued.Before(p.now) {
		eviction.IssuedBefore = issued.Add(time.Second)
	}
	p.Evictions = append(p.Evictions, eviction)
	return nil
}

// findNamed returns the node for NAME or NAME=KEY. If several nodes have that name, it prefers the
// member at Theft.Since, unless another key has taken the name since then.
func (p *planner) findNamed(text string, members map[pki.Name]*node) (*node, error) {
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
		if members[n.Name] == n && !p.Since.IsZero() { // the member has replaced the earlier nodes
			found = nil
			choices = nil
		}
		found = append(found, n)
		choices = append(choices,
			fmt.Sprintf("%s=%s (known here since %s)", name, key[:16], formatTime(n.FirstSeenAt())))
	}
	switch len(found) {
	case 0:
		return nil, fmt.Errorf("%w: this agent knows no host %.100q that can stay", ErrTheft, text)
	case 1:
		return found[0], nil
	}
	return nil, fmt.Errorf("%w: %d hosts are called %s; name one of %s",
		ErrTheft, len(found), name, strings.Join(choices[:min(len(choices), 5)], ", "))
}

// addLocalNode adds the node of this host. Its identity comes from the home, so an attacker who has stolen a keeper
// cannot have chosen it.
func (p *planner) addLocalNode(members map[pki.Name]*node) *node {
	i := slices.IndexFunc(p.nodes, p.isLocalNode)
	if i < 0 {
		own := &node{
			Identity: firstseen.Identity{
				Kind: pki.KindNode, Name: p.LocalCredential.Name,
				Key: [32]byte(p.LocalCredential.SigningKey), End: p.LocalCredential.NotAfter,
			},
		}
		own.Milli = p.now.UnixMilli()
		i, p.nodes = len(p.nodes), append(p.nodes, own)
	}
	p.nodes[i].credential = p.LocalCredential
	members[p.LocalCredential.Name] = p.nodes[i]
	return p.nodes[i]
}

// findEvictions collects the latest honest revocation of each subject, and marks the revoked nodes. A
// revocation is honest if this host had it before the theft, or if the root key or a keeper among members has
// signed it. That keeper needs an issuing key, because the attacker can give the role to any member. If the
// root key is stolen, no later revocation is honest, but a correction cannot cancel those since the first list.
func (p *planner) findEvictions(members map[pki.Name]*node) {
	issuers := p.issuers()
	p.isHonest = make([]bool, len(p.records.Revocations))
	for i, revocation := range p.records.Revocations {
		keeper := members[revocation.Keeper]
		isByMember := keeper != nil && keeper.Key == revocation.KeeperKey &&
			slices.ContainsFunc(issuers, func(issuer pki.Description) bool { return issuer.Name == keeper.Name })
		isByRoot := revocation.Keeper != p.Name && p.trust.IsRootKey(revocation.Signer)
		isOld := !revocation.FirstSeenAt().After(p.Since)
		isTrusted := (isByMember || isByRoot) && (!p.IsRootStolen || p.staysInForce(&revocation))
		if !p.isRecordRelevant(revocation.EndedBy) || !isOld && (!isTrusted || p.records.IsRepetition(i)) {
			continue
		}
		if p.wasVoided(&revocation) {
			continue
		}
		p.evictions = slices.DeleteFunc(p.evictions, func(former firstseen.Revocation) bool {
			return former.Name == revocation.Name && former.Kind == revocation.Kind && former.Key == revocation.Key
		})
		p.evictions, p.isHonest[i] = append(p.evictions, revocation), true
	}
	for _, n := range p.nodes {
		if i := slices.IndexFunc(p.evictions, func(r firstseen.Revocation) bool { return n.isRevokedBy(&r) }); i >= 0 {
			n.eviction = &p.evictions[i]
		}
	}
}

// wasVoided reports whether r evicts a keeper, but had no effect at Theft.Since because the root key had evicted
// r's signer. The other revocations of that signer stay in effect, because the root key signs them again.
func (p *planner) wasVoided(r *firstseen.Revocation) bool {
	isOfKeeper := func(n *node) bool { return n.isKeeper() && n.isRevokedBy(r) }
	evictsSigner := func(other firstseen.Revocation) bool {
		return other.Key == r.KeeperKey && other.Mark == r.Mark && p.trust.IsRootKey(other.Signer) &&
			!other.FirstSeenAt().After(p.Since)
	}
	return slices.ContainsFunc(p.nodes, isOfKeeper) && !p.trust.IsRootKey(r.Signer) &&
		slices.ContainsFunc(p.records.Revocations, evictsSigner)
}
