package requests

import (
	"context"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// A member can offer a query reply instead of sending it by stream. The origin then fetches the reply in parts.
// Protocol 5.14.

const (
	// maxSmallOffers limits the offers of small replies that wait or are being fetched. It allows two queries for all
	// members of the largest cluster.
	maxSmallOffers = 2 * wire.MaxRecords

	// maxSmallFetches limits the concurrent fetches of small replies, which then need about 2 MiB.
	maxSmallFetches = 128
)

// handleOffer fetches an offered reply. An offer of up to wire.MaxSmallReply bytes waits for its turn, because all
// members reply at the same time. Other offers share the concurrency limit with replies that arrive by stream.
func (s *Service) handleOffer(from *guard.Peer, _ wire.PacketType, payload []byte) error {
	offer, err := wire.ParseOffer(payload)
	if err != nil {
		return err
	}
	key := partsKey{from.Name, [8]byte(offer.Digest[:])}
	coming, isNew := s.parts.registerPull(key)
	if !isNew {
		return nil // the member repeats its offer until the fetch has finished
	}
	fetch := func(ctx context.Context) {
		defer s.parts.unregisterPull(key)
		ctx, cancel := context.WithTimeout(ctx, payloadTimeout)
		defer cancel()
		if raw, err := s.requestParts(ctx, from, offer.Digest, offer.Size, coming); err == nil {
			_ = s.config.Source.ReceiveReply(from, raw) // ReceiveReply also acknowledges the reply
		}
	}
	var hasSlot bool
	if offer.Size <= wire.MaxSmallReply {
		hasSlot = s.runInTurn(s.smallOffers, s.smallFetches, from.Name, fetch)
	} else {
		hasSlot = s.runIfSlotFree(s.replies, from.Name, fetch)
	}
	if !hasSlot {
		s.parts.unregisterPull(key)
	}
	return nil
}
