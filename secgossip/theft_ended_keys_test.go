package secgossip

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/epochs"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// This file has the actions of TestRandomThefts in which the attacker has the key of the listed host L. The attacker
// signs L again with an ended key: the stolen issuing key, that of the retired keeper T, or a replaced root key.

// endedKeyFacts holds the history of L.
type endedKeyFacts struct {
	safeUntil    time.Time // the last time before the theft
	forgeries    []forgery
	keyEvictedAt time.Time // time of the latest eviction of L if it names the key; otherwise zero
	isTRetired   bool
	broken       string // an invariant that an action has found broken
}

// forgery is a credential for L with the role keeper, or the renewal of such a credential.
type forgery struct {
	credential []byte
	hasEnded   func(at *actor) bool // reports whether a host has learned of the end of the signer
	isLate     bool                 // the time of issue is after the end of the signer
}

func addEndedKeyActions(onAny, onKeepers map[string]theftAction) {
	onAny["t retires at"] = (*theftWorld).retireT
	onAny["l is evicted through s at"] = func(w *theftWorld, at *actor) { w.evictL(at, w.actorOf(stolenS), true) }
	onAny["attacker signs l with s for"] = (*theftWorld).forgeWithS
	onAny["attacker signs l with t for"] = (*theftWorld).forgeWithT
	onAny["attacker signs l with the old root for"] = (*theftWorld).forgeWithOldRoot
	onAny["attacker signs a value for"] = (*theftWorld).signValues
	onAny["l bans h at"] = (*theftWorld).banWithL
	onKeepers["l is evicted by name at"] = func(w *theftWorld, at *actor) { w.evictL(at, at, false) }
	onKeepers["l is evicted by key at"] = func(w *theftWorld, at *actor) { w.evictL(at, at, true) }
	onKeepers["attacker renews l at"] = (*theftWorld).renewForgeries
}

// isEvictedAt reports whether a host has a revocation of the first credential of an actor.
func (w *theftWorld) isEvictedAt(at, a *actor) bool {
	first := must(w.operator.ReadVerified(a.credentials[0]))(w.t)
	return at.trust().CheckRevoked(first.Kind, first.Name, first.SigningKey, first.NotBefore) != nil
}

func (w *theftWorld) signRevocationBy(key *actor, credential []byte, r wire.Revocation) [][]byte {
	r.Kind, r.IssuedAt, r.Keeper, r.Reason = wire.KindNode, time.Now(), string(key.name), "stolen"
	return [][]byte{must(wire.SignRevocation(key.key, w.operator.Cluster(), r))(w.t), credential}
}

// evictL sends a host the eviction of L by a keeper, unless an eviction of L is in force.
func (w *theftWorld) evictL(at, keeper *actor, hasKey bool) {
	l := w.actorOf(listedL)
	if slices.ContainsFunc(w.actorsIn(oldActors), func(other *actor) bool { return w.isEvictedAt(other, l) }) {
		return
	}
	time.Sleep(2 * time.Second) // certificates have whole seconds
	eviction := wire.Revocation{Verb: wire.VerbEvict, Subject: wire.Subject{Name: "l"}, IssuedBefore: time.Now()}
	if w.keyEvictedAt = (time.Time{}); hasKey {
		eviction.Key, w.keyEvictedAt = [32]byte(l.publicKey()), time.Now()
	}
	at.host.node.revocations.Learn(w.signRevocationBy(keeper, keeper.credentials[len(keeper.credentials)-1], eviction))
}

// retireT evicts keeper T with the root key, once.
func (w *theftWorld) retireT(at *actor) {
	if w.isTRetired || !w.knowsRoot(at) {
		return
	}
	time.Sleep(2 * time.Second)
	trust := w.copyTrust(at.trust())
	known, order := ReadSavedState(at.host.state, trust, time.Now()), RevocationRequest{Verb: VerbEvict, Name: "t"}
	signed, _, err := known.RevokeByRoot(w.rootWith(trust), order, time.Now())
	at.host.node.revocations.Learn(must(signed, err)(w.t))
	w.isTRetired = true
}

func (w *theftWorld) hasEndedS(at *actor) bool {
	return combine(w.listsOf(at)).endedActors&stolenS != 0
}

func (w *theftWorld) forgeWithS(at *actor) {
	w.forgeL(at, w.authority(w.actorOf(stolenS), w.operator), w.hasEndedS)
}

func (w *theftWorld) forgeWithT(at *actor) {
	t := w.actorOf(retiredT)
	w.forgeL(at, w.authority(t, w.operator), func(at *actor) bool { return w.isEvictedAt(at, t) })
}

func (w *theftWorld) forgeWithOldRoot(at *actor) {
	root := must(pki.NewRootAuthority(w.rootKeys[0], w.firstRootWith(w.operator)))(w.t)
	w.forgeL(at, root, func(at *actor) bool { return at.trust().IsRootReplaced() })
}

// forgeL signs L with a time in the future, if a host has learned of the end of the signer. If the key of L was
// evicted, forgeL also signs a time just after that eviction.
func (w *theftWorld) forgeL(at *actor, by *pki.Authority, hasEnded func(*actor) bool) {
	if !hasEnded(at) {
		return
	}
	w.forgeries = append(w.forgeries, forgery{w.signL(by, time.Now().Add(time.Minute)), hasEnded, true})
	if evicted := w.keyEvictedAt; !evicted.IsZero() {
		w.forgeries = append(w.forgeries, forgery{w.signL(by, evicted.Add(time.Second)), hasEnded, false})
	}
}

func (w *theftWorld) signL(by *pki.Authority, issued time.Time) []byte {
	key, roles := w.actorOf(listedL).publicKey(), []pki.Role{pki.RoleKeeper}
	request := pki.NodeRequest{Name: "l", SigningKey: key, AgreementKey: [32]byte{9}, Roles: roles}
	return must(by.Node(request, issued))(w.t).Credential
}

// forgeriesFor returns the forgeries whose signer has ended at a host. Any other host may accept them.
func (w *theftWorld) forgeriesFor(at *actor) []forgery {
	return slices.DeleteFunc(slices.Clone(w.forgeries), func(f forgery) bool { return !f.hasEnded(at) })
}

// renewForgeries asks a keeper to renew the forgeries that it accepts.
func (w *theftWorld) renewForgeries(at *actor) {
	for _, f := range w.forgeriesFor(at) {
		former, err := at.trust().VerifyCredential(f.credential, time.Now())
		if err != nil || !f.isLate {
			continue
		}
		issued, err := w.authority(at, at.trust()).RenewNode(former, time.Now())
		if err != nil {
			continue
		}
		w.forgeries = append(w.forgeries, forgery{issued.Credential, f.hasEnded, false})
		if must(at.trust().ReadVerified(issued.Credential))(w.t).HasRole(pki.RoleKeeper) {
			w.broken = fmt.Sprintf("invariant 7: %s has copied a forged role", at.name)
		}
	}
}

// signValues shows a host values of L and of the stolen keeper, in the name of a valid client.
func (w *theftWorld) signValues(at *actor) {
	request := rpcauth.TokenRequest{Subject: "bob", Key: make(ed25519.PublicKey, 32), Grants: []rpcauth.Grant{"admin"}}
	_, token, err := rpcauth.Mint(w.rootWith(w.operator), request, time.Now())
	bob := must(rpcauth.InspectToken(must(token, err)(w.t)))(w.t)
	try := func(signer *actor, credential []byte) {
		raw := must(wire.SignValue(signer.key, w.operator.Cluster(), wire.Value{
			Name: "deploy", Text: []byte("evil"), Number: 1, Time: time.Now(), IssuedAt: time.Now(),
			Keeper: string(signer.name),
			Client: "bob", Token: bob.ID, TokenBegin: bob.NotBefore, TokenSigner: w.rootWith(w.operator).KeyID(),
		}))(w.t)
		if _, err := VerifyValue(at.trust(), raw, credential, time.Now()); err == nil {
			w.broken = fmt.Sprintf("invariant 7: %s accepts a value that %s has signed", at.name, signer.name)
		}
	}
	for _, f := range w.forgeriesFor(at) {
		try(w.actorOf(listedL), f.credential)
	}
	if s := w.actorOf(stolenS); w.hasEndedS(at) {
		try(s, s.credentials[len(s.credentials)-1])
	}
}

// banWithL sends a host a ban of H that L has signed with a role from the stolen key. A host without the list accepts
// the ban, and must drop it later.
func (w *theftWorld) banWithL(at *actor) {
	ban := wire.Revocation{Verb: wire.VerbBan, Subject: wire.Subject{Name: "h"}, IssuedBefore: wire.Forever}
	l := w.actorOf(listedL)
	credential := w.signL(w.authority(w.actorOf(stolenS), w.operator), w.safeUntil)
	at.host.node.revocations.Learn(w.signRevocationBy(l, credential, ban))
	for _, f := range w.forgeriesFor(at) {
		signed := must(wire.ParseRevocation(w.signRevocationBy(l, f.credential, ban)[0]))(w.t)
		if _, err := epochs.VerifyRevocation(at.trust(), signed, f.credential, time.Now()); err == nil {
			w.broken = fmt.Sprintf("invariant 7: %s accepts a ban that l has signed", at.name)
		}
	}
}

// checkPlan checks that the plan for the first list on a host readmits no evicted node silently.
func (w *theftWorld) checkPlan(at *actor) {
	if len(w.listsOf(at)) > 0 || len(w.rootKeys) > 1 {
		return
	}
	_, plan, err := w.plan(at.host, Theft{Name: "s", Since: w.safeUntil})
	if errors.Is(err, ErrNoRecords) { // an honest keeper has evicted this host
		return
	}
	must(plan, err)(w.t)
	for _, a := range w.actorsIn(oldActors | bystanders) {
		isNamed := false
		for _, one := range plan.Cancelled {
			isNamed = isNamed || one.Name == a.name
		}
		stays := slices.Contains(plan.List.Nodes, pki.NodeEntry(a.name, a.publicKey()))
		if stays && w.isEvictedAt(at, a) && !isNamed {
			w.broken = fmt.Sprintf("invariant 8: the plan of %s readmits %s silently", at.name, a.name)
		}
	}
}

// checkEndedKeys returns the invariant about L that a host breaks now, or "".
func (w *theftWorld) checkEndedKeys() string {
	for _, at := range w.actorsIn(oldActors) {
		for _, f := range w.forgeriesFor(at) {
			_, err := at.trust().VerifyCredential(f.credential, time.Now())
			if err == nil && w.isEvictedAt(at, w.actorOf(listedL)) {
				return fmt.Sprintf("invariant 6: %s accepts the evicted l with a credential from an ended key", at.name)
			}
		}
	}
	return w.broken
}
