package secgossip

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

var (
	theftSeed = flag.Uint64("theft-seed", 1, "the seed of the first random theft")
	theftTime = flag.Duration("theft-time", 0, "how long to try further random thefts")
)

// shortThefts maps each rule of trust lists to a short sequence of steps that depends on it.
var shortThefts = map[string]string{
	"a host takes a list from a host that it refuses": "s evicts all at a; list on b",
	"a later root key ends the lists of earlier keys": "list on a; new root key on a; list of the old root key to b",
	"a later root key ends what earlier keys sign":    "list on a; new root key on a; x is signed after the end of a",
	"a new root key repeats the list":                 "list on a; a meets b; new root key on a; restore a",
	"lists that do not replace each other both count": "attacker shows m to h; list on a; list for stolen b on h",
	"a list names keys":                               "list on a; attacker shows its h to a",
	"an unlisted node needs the mark":                 "attacker invites at a; list on a",
	"lists for one theft have one mark":               "list on a; operator invites at a; list on h",
	"a renewal gives a listed node no mark":           "attacker shows m to a; list too late on a; attacker shows m to a; list on a",
	"only the own node of a keeper gets the mark":     "attacker shows its a to b; list too late on b; a meets b; attacker shows its a to a; list on b",
	"a keeper gets the list before it invites":        "list on h; operator invites at a",
	"an eviction needs the mark":                      "attacker evicts h at a; list on b",
	"an eviction under the list counts":               "list on a; operator evicts h at a",
	"only the root key evicts a keeper":               "list on a; a meets h; operator evicts the other keeper at a; x is signed after the end of b",
	"a gossip key names the lists":                    "list on a; new gossip key by a; a meets h; restore h; attacker asks for keys at h",
	"an ended node keeps no name":                     "attacker shows its h to b; list on a",
	"a keeper of the root key returns":                "root key makes keeper r on b; list on a",

	"a stolen key undoes no eviction":      "list on a; l is evicted by name at a; attacker signs l with s for a",
	"a retired key undoes no eviction":     "list on a; t retires at a; l is evicted by name at a; " + forgeWithT,
	"an old root undoes no eviction":       "list on a; new root key on a; l is evicted by name at a; " + forgeWithRoot,
	"an evicted key stays out":             "list on a; l is evicted by key at a; t retires at a; " + forgeWithT,
	"a stolen key gives no role":           "list on a; attacker signs l with s for a; attacker signs a value for a",
	"a retired key gives no role":          "list on a; t retires at a; " + forgeWithT + "; l bans h at a",
	"an old root gives no role":            "list on a; new root key on a; " + forgeWithRoot + "; l bans h at a",
	"a list ends the ban by a listed host": "list on a; l bans h at b",
	"a renewal copies no time and no role": "list on a; attacker signs l with s for a; attacker renews l at a; " +
		"l is evicted by name at a",
	"a plan names an early eviction": "l is evicted through s at h; list on h",
}

const (
	forgeWithT    = "attacker signs l with t for a"
	forgeWithRoot = "attacker signs l with the old root for a"
)

// TestRandomThefts runs sequences of actions after the theft of a keeper on real nodes, and checks eight invariants.
// For a long run: go test ./secgossip -run TestRandomThefts -timeout 0 -theft-time 3h -theft-seed 1000
func TestRandomThefts(t *testing.T) {
	skipIfShort(t)
	if probe, err := os.MkdirTemp("/dev/shm", ""); err == nil { // a disk would take most of the time
		t.Setenv("TMPDIR", probe)
		defer os.RemoveAll(probe)
	}
	steps, texts := allTheftSteps()
	run := func(name string, sequence []string) bool {
		return t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, "demo")
				defer c.close()
				w := newTheftWorld(c)
				for i, text := range sequence {
					steps[text](w)
					w.renewKeepers()
					time.Sleep(time.Millisecond)
					if broken := w.checkSafety(); broken != "" {
						t.Fatalf("%s after: %s", broken, strings.Join(sequence[:i+1], "; "))
					}
				}
				if broken := w.checkAgreement(); broken != "" {
					t.Fatalf("%s after: %s", broken, strings.Join(sequence, "; "))
				}
			})
		})
	}
	for rule, sequence := range shortThefts {
		run(rule, strings.Split(sequence, "; "))
	}
	begin := time.Now()
	for seed := *theftSeed; seed < *theftSeed+3 || time.Since(begin) < *theftTime; seed++ {
		random := rand.New(rand.NewPCG(seed, 0))
		sequence := make([]string, 5+random.IntN(25))
		for i := range sequence {
			sequence[i] = texts[random.IntN(len(texts))]
		}
		sequence[random.IntN(len(sequence))] = "list on " + actorNames[random.IntN(4)]
		if !run(fmt.Sprint("seed ", seed), sequence) {
			return
		}
	}
}

// theftFacts holds the true history of the test, independent of the hosts' conclusions.
type theftFacts struct {
	lists        []*listFact // trust lists that the operator has signed
	evictions    []evictionFact
	keys         []keyFact
	invitedUnder actorSet // keepers that trust lists had excluded when the operator invited N
}

type listFact struct {
	keptActors, endedActors actorSet
	replacedLists           []*listFact
	root                    int
	raw                     []byte
	id                      pki.ListEntry
}

type evictionFact struct {
	signer, subjects actorSet
	endedKeepers     actorSet // keepers that trust lists had excluded at the time of the eviction
	reachedActors    actorSet
	isByAttacker     bool
	items            [][]byte
}

type keyFact struct {
	request  wire.SecretRequest
	lists    []*listFact // trust lists that the keeper had when it created the key
	isStolen bool
}

// listsOf returns the lists of the operator that have reached a host.
func (w *theftWorld) listsOf(at *actor) []*listFact {
	return slices.DeleteFunc(slices.Clone(w.lists), func(list *listFact) bool { return !at.trust().HasTrustList(list.id) })
}

// combine returns the decision of the operator in several lists. Without a list no node stays.
func combine(lists []*listFact) (all listFact) {
	if len(lists) > 0 {
		all.keptActors = ^actorSet(0)
	}
	for _, list := range lists {
		if !slices.ContainsFunc(lists, func(other *listFact) bool {
			return other.root > list.root || slices.Contains(other.replacedLists, list)
		}) {
			all.keptActors, all.endedActors, all.root = all.keptActors&list.keptActors, all.endedActors|list.endedActors, list.root
		}
	}
	return all
}

// excludesAttacker reports whether lists of the current root key exclude the stolen keeper, and name no node of the
// attacker.
func (w *theftWorld) excludesAttacker(lists []*listFact) bool {
	all := combine(lists)
	return all.endedActors&stolenS != 0 && all.keptActors&attackers == 0 && all.root == len(w.rootKeys)-1
}

// checkSafety returns the invariant that a host breaks now, or "".
func (w *theftWorld) checkSafety() string {
	for _, at := range w.actorsIn(oldActors) {
		for _, a := range w.actorsIn(attackers) {
			if w.excludesAttacker(w.listsOf(at)) && w.verifyAt(at, a) != nil {
				return fmt.Sprintf("invariant 1: %s has the list and accepts the attacker's %s", at.name, a.name)
			}
		}
	}
	if slices.ContainsFunc(w.keys, func(key keyFact) bool { return key.isStolen && w.excludesAttacker(key.lists) }) {
		return "invariant 3: the attacker has a gossip key that was made under the list"
	}
	return w.checkEndedKeys()
}

// expectedMembers returns the nodes that all honest hosts must accept in the end, and those that they must refuse.
func (w *theftWorld) expectedMembers() (members, refused actorSet) {
	all := combine(w.lists)
	members, refused = all.keptActors|keeperR, all.endedActors|attackers
	if w.invitedUnder == all.endedActors {
		members |= invitedN
	}
	listed := members
	for _, e := range w.evictions {
		if e.isByAttacker {
			continue
		}
		members &^= e.subjects
		if e.endedKeepers == all.endedActors && e.signer&all.endedActors == 0 && e.reachedActors&listed&^e.subjects != 0 {
			refused |= e.subjects
		}
	}
	return members &^ refused, refused
}

// checkAgreement lets all hosts meet, and returns the invariant that they break then, or "".
func (w *theftWorld) checkAgreement() string {
	if all := combine(w.lists); all.endedActors&stolenS == 0 || all.keptActors&attackers != 0 {
		return "" // the operator has not locked the attacker out yet
	}
	hosts := w.actorsIn(oldActors)
	for range 2 {
		for i, x := range hosts {
			for _, y := range hosts[i+1:] {
				w.meet(x, y)
			}
		}
	}
	members, refused := w.expectedMembers()
	if r := w.actorOf(keeperR); r.issuer != nil {
		w.renewOwn(r, w.operator)
		for _, at := range hosts {
			_, _ = at.trust().AddIssuer(r.issuer.Raw, time.Now()) // it shows its issuer in each handshake
		}
	}
	for _, a := range w.actorsIn(^bystanders) {
		var accepting, refusing []pki.Name
		for _, at := range w.actorsIn(oldActors & members) {
			if w.isAcceptedBy(at, a) {
				accepting = append(accepting, at.name)
			} else {
				refusing = append(refusing, at.name)
			}
		}
		switch {
		case len(accepting) > 0 && len(refusing) > 0:
			return fmt.Sprintf("invariant 2: %s accept %s, and %s refuse it", accepting, a.name, refusing)
		case len(refusing) > 0 && a.id&members != 0 && len(a.credentials) > 0:
			return fmt.Sprintf("invariant 4: %s refuse the member %s", refusing, a.name)
		case len(accepting) > 0 && a.id&refused != 0:
			return fmt.Sprintf("invariant 5: %s accept %s, which was evicted or belongs to the attacker", accepting, a.name)
		}
	}
	return w.checkSafety()
}
