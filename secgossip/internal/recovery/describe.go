package recovery

import (
	"cmp"
	"slices"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/firstseen"
)

// fillPlan puts the nodes that stay on the trust list, and collects the identities that the list invalidates.
func (p *planner) fillPlan() {
	for _, n := range p.nodes {
		identity := Identity{Kind: n.Kind, Name: n.Name, Key: n.Key, Since: n.FirstSeenAt(), IsKeeper: n.isKeeper()}
		if n.isStaying {
			identity.IsKeeper = n.isKeeper() && (!p.IsRootStolen || p.keepsAnIssuer(n.Name))
			p.Plan.Stay = append(p.Plan.Stay, identity)
			p.List.Nodes = append(p.List.Nodes, pki.NodeEntry(n.Name, n.credential.SigningKey))
			continue
		}
		identity.Why = p.exclusionReason(n)
		if identity.Why != "" {
			identity.Why += p.describeIssuer(n)
			p.Ended = append(p.Ended, identity)
		}
	}
	for _, identity := range p.records.Identities {
		stays := identity.EndedBy == pki.ListMark{} && !p.EndsClients
		isEvicted := slices.ContainsFunc(p.evictions, func(r firstseen.Revocation) bool {
			return r.RevokesIdentity(&identity, identity.FirstSeenAt())
		})
		if identity.Kind == pki.KindClient && p.isRecordRelevant(identity.EndedBy) &&
			identity.End.After(p.now) && !stays && !isEvicted {
			p.Ended = append(p.Ended,
				Identity{Kind: identity.Kind, Name: identity.Name, Key: identity.Key, Since: identity.FirstSeenAt()})
		}
	}
	slices.SortFunc(p.Plan.Stay, func(a, b Identity) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortStableFunc(p.Ended, func(a, b Identity) int { return b.Since.Compare(a.Since) })
}

// exclusionReason returns why a node does not stay. It returns "" for the stolen node and for nodes that were gone
// before the theft.
func (p *planner) exclusionReason(n *node) string {
	isStolen := slices.Contains(p.List.Ended, pki.KeyEntry(n.credential.SigningKey))
	switch isNew := n.FirstSeenAt().After(p.Since); {
	case p.mayBeOmittedByAttacker(n):
		return "omitted by the trust list of " + formatTime(p.trust.MarkedSince())
	case isStolen, !p.isRecordRelevant(n.EndedBy):
		return ""
	case n.isExcluded:
		return "left out"
	case n.isNamed && n.eviction != nil:
		return "evicted by " + string(n.eviction.Keeper)
	case p.Since.IsZero() && n.eviction == nil && n.End.Add(pki.ReturnTime).After(p.now):
		return "not named"
	case p.Since.IsZero():
		return ""
	case n.wasMember && (n.eviction.FirstSeenAt().After(p.Since) ||
		n.issueTime().UnixMilli() >= n.eviction.IssuedBefore):
		return "evicted by " + string(n.eviction.Keeper)
	case isNew && p.stayingNode(n.Name) != nil:
		return "new; the " + string(n.Name) + " from before stays"
	case isNew:
		return "new"
	}
	return ""
}

// describeIssuer returns a remark about the issuing key of a keeper that is not on the trust list. It is empty for
// other nodes.
func (p *planner) describeIssuer(n *node) string {
	issuers := p.issuers()
	i := slices.IndexFunc(issuers, n.isSignedByOwnIssuer)
	staying := p.stayingNode(n.Name)
	switch {
	case i < 0, n.Name == p.Name, !n.isKeeper(), staying != nil && staying.isKeeper():
		return ""
	case p.hasEnded(issuers[i].Key):
		return "; its issuing key ends"
	}
	return "; the root key has made this keeper, so it returns by itself"
}

// mayBeOmittedByAttacker reports whether a member from before the theft is out only because of a later trust list. An
// attacker with the root key may have signed that list. The node does not return unless the operator names it.
func (p *planner) mayBeOmittedByAttacker(n *node) bool {
	isOmitted := !p.isRecordRelevant(n.EndedBy) && n.EndedBy == p.trust.ListMark() && !n.isStaying && !n.isExcluded
	return p.IsRootStolen && isOmitted && !n.FirstSeenAt().After(p.Since) && n.Name != p.Name &&
		!slices.ContainsFunc(p.records.Revocations, func(r firstseen.Revocation) bool {
			return n.isRevokedBy(&r) && !r.FirstSeenAt().After(p.Since)
		})
}
