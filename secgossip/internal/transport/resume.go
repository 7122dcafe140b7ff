package transport

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/internal/limit/slots"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// A virtual machine that resumes from a snapshot of its memory has the packet counters of that time, and would use
// nonces twice. The node can only notice that its clock jumps ahead. It then signs a record with another boot nonce,
// which gives new traffic keys with all peers. Protocol 4.8.

// maxResumeSyncs is the maximum number of peers that are dialled at once to show them the new record.
const maxResumeSyncs = 4

// SetBoot replaces all traffic keys after this node has signed a record with a new boot nonce. Peers need
// that record to open packets, so SetBoot starts a sync with each peer that has sent a packet.
func (t *Transport) SetBoot(boot [wire.BootSize]byte) {
	t.sessions.setBoot(boot)
	t.RunInBackground(t.syncWithAll)
}

// setBoot derives the keys of all sessions again, with a new boot nonce of this node. It closes the fallback
// connections, because TLS would repeat nonces too.
func (s *sessions) setBoot(boot [wire.BootSize]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.config.Party.Boot = boot
	s.inbox.SetBoot(boot)
	for _, p := range s.allWithRetiredLocked() {
		for number, sender := range p.senders {
			s.retiredCounts[number] += sender.SealedCount()
		}
		clear(p.senders)
		for number := range s.epochs {
			s.deriveKeysLocked(p, number)
		}
		p.primarySender.Store(p.senders[s.primaryEpoch])
		p.fallback.closeStreams()
	}
}

// syncWithAll syncs with each peer that has sent a packet, in random order. A peer that is not reached gets the record
// of this node from other members, or when it dials this node.
func (t *Transport) syncWithAll(ctx context.Context) {
	all := t.sessions.allSessions()
	slots.ForEach(slices.All(rand.Perm(len(all))), maxResumeSyncs, func(_, i int) {
		p := all[i]
		if p.isCutOff.Load() || p.lastPacket.Load() == 0 {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, fallbackTimeout)
		defer cancel()
		_, _ = t.Sync(ctx, memberlist.Address{Name: string(p.peer.Load().Name)})
	})
}
