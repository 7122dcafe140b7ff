package service

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/secgossip"
)

// The methods in this file convert events to stream records. The parameter seen is the time at which this
// agent observed the event.

// PublishMemberEvent publishes a member event for the given members. It splits the event if it would be too large for
// one message.
func (h *Hub) PublishMemberEvent(seen time.Time, kind string, members []secgossip.Member) {
	var messages []*secgossipv1.Member
	size := 0
	for _, m := range members {
		message := memberMessage(m)
		messages = append(messages, message)
		size += proto.Size(message)
		if size >= maxBatchSize/2 {
			h.publishMembers(seen, kind, messages)
			messages, size = nil, 0
		}
	}
	if len(messages) > 0 {
		h.publishMembers(seen, kind, messages)
	}
}

func (h *Hub) publishMembers(seen time.Time, kind string, messages []*secgossipv1.Member) {
	h.publishRecord(handler.Event{Kind: handler.Kind(kind)}, &secgossipv1.EventRecord{
		Seen: timestamppb.New(seen),
		Kind: &secgossipv1.EventRecord_Member{Member: &secgossipv1.MemberEvent{Type: kind, Members: messages}},
	})
}

// PublishEpochEvent publishes that an epoch (a generation of the gossip key) was installed, became primary
// or was removed.
func (h *Hub) PublishEpochEvent(seen time.Time, e secgossip.EpochEvent) {
	h.publishRecord(handler.Event{Kind: handler.KindEpoch}, &secgossipv1.EventRecord{
		Seen: timestamppb.New(seen),
		Kind: &secgossipv1.EventRecord_Epoch{Epoch: &secgossipv1.EpochEvent{
			Number: e.Number, Action: string(e.Action), Reason: e.Reason, Keeper: e.Keeper, Fingerprint: e.Fingerprint,
		}},
	})
}

// PublishUserEvent publishes a user event.
func (h *Hub) PublishUserEvent(seen time.Time, e secgossip.Event) {
	h.publishRecord(handler.Event{Kind: handler.KindUser, Name: e.Name}, userRecord(seen, e))
}

func userRecord(seen time.Time, e secgossip.Event) *secgossipv1.EventRecord {
	targets := &secgossipv1.EventTargets{Nodes: e.Nodes}
	for _, filter := range e.TagFilters {
		targets.Tags = append(targets.Tags, &secgossipv1.EventTagFilter{Tag: filter.Tag, Expression: filter.Expr})
	}
	return &secgossipv1.EventRecord{
		Seen: timestamppb.New(seen),
		Kind: &secgossipv1.EventRecord_User{User: &secgossipv1.UserEvent{
			EventId:      hex.EncodeToString(e.ID[:]),
			Ltime:        e.LTime,
			Name:         e.Name,
			Payload:      e.Payload,
			Coalesce:     e.Coalesce,
			Principal:    e.Principal,
			PrincipalKey: keyDigest(e.ClientKey),
			TokenId:      hex.EncodeToString(e.TokenID[:]),
			Issued:       timestamppb.New(e.Issued),
			Expires:      timestamppb.New(e.Expires),
			Origin:       e.Origin,
			Targets:      targets,
		}},
	}
}

// PublishQuery publishes a query.
func (h *Hub) PublishQuery(seen time.Time, q secgossip.Query) {
	h.publishRecord(handler.Event{Kind: handler.KindQuery, Name: q.Name}, &secgossipv1.EventRecord{
		Seen: timestamppb.New(seen),
		Kind: &secgossipv1.EventRecord_Query{Query: &secgossipv1.Query{
			QueryId:      hex.EncodeToString(q.ID[:]),
			Ltime:        q.LTime,
			Name:         q.Name,
			Payload:      q.Payload,
			Principal:    q.Principal,
			PrincipalKey: keyDigest(q.ClientKey),
			TokenId:      hex.EncodeToString(q.TokenID[:]),
			Origin:       q.Origin,
			Deadline:     timestamppb.New(q.Deadline),
		}},
	})
}

// memberMessage converts a member to its protobuf message.
func memberMessage(m secgossip.Member) *secgossipv1.Member {
	out := &secgossipv1.Member{
		Name:         m.Name,
		Port:         uint32(m.Endpoint.Port()),
		Status:       string(m.Status),
		Tags:         maps.Clone(m.Tags),
		Epoch:        m.Epoch,
		PrincipalKey: keyDigest(m.Key),
		Path:         string(m.Path),

		RecordSequence: m.Sequence,
		Flapping:       m.Flapping,
		Protocol:       m.Protocol,
		Release:        m.Release,
		Keeper:         m.Keeper,
		Certificate:    certificateMessage(m.Signed, m.Until, m.Overdue),
		State:          string(m.State),
		Since:          timestamppb.New(m.Since),
	}
	if m.Endpoint.IsValid() {
		out.Addr = scalar.DropOddZone(m.Endpoint.Addr()).String() // clients refuse other zones
	}
	return out
}

func certificateMessage(signed, until time.Time, overdue bool) *secgossipv1.Certificate {
	return &secgossipv1.Certificate{Signed: timestamppb.New(signed), Until: timestamppb.New(until), Overdue: overdue}
}

func keyDigest(key [32]byte) string {
	sum := sha256.Sum256(key[:])
	return hex.EncodeToString(sum[:])
}
