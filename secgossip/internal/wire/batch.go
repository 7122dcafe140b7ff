package wire

import "fmt"

// Batch identifies a kind of list. Each item of the list follows its two-byte length. The kind determines the
// limits for the number and size of the items.
type Batch uint8

// The kinds of batches, with the messages that contain them.
const (
	BatchEvents     Batch = iota + 1 // payload of PacketEvents and PacketRepair: events with their origin signatures
	BatchEpochs                      // payload of PacketEpochs: signed epoch statements, each followed by a credential
	BatchRecords                     // payload of PacketRecords: signed node records
	BatchRoster                      // body of FrameRoster: signed node records
	BatchIssuers                     // body of FrameIssuers: issuers' certificates in DER
	BatchStatements                  // body of FrameEpochs: signed epoch statements, each followed by a credential

	BatchRevocations    // payload of PacketRevocations: signed revocations, each followed by a credential
	BatchAllRevocations // body of FrameRevocations: signed revocations, each followed by a credential

	BatchQueries  // payload of PacketQueries: signed queries
	BatchReplies  // payload of PacketReplies and PacketRelay: signed replies
	BatchRemovals // payload of PacketRemovals: signed removals
	BatchHealth   // payload of PacketHealth: signed health reports

	BatchRepair // body of FrameRepair: events with their origin signatures

	BatchClaims // in the body of FrameClaims: claims of live nodes, then removals and leave messages

	BatchValues // body of FrameValues: signed values, each followed by a credential
)

// Batch returns the kind of batch that packets of this type contain, or 0 if they contain no batch.
func (t PacketType) Batch() Batch {
	switch t {
	case PacketEvents, PacketRepair:
		return BatchEvents
	case PacketEpochs:
		return BatchEpochs
	case PacketRecords:
		return BatchRecords
	case PacketRevocations:
		return BatchRevocations
	case PacketQueries:
		return BatchQueries
	case PacketReplies, PacketRelay:
		return BatchReplies
	case PacketRemovals:
		return BatchRemovals
	case PacketHealth:
		return BatchHealth
	}
	return 0
}

// limits returns the minimum and maximum number of items, the maximum size of one item, and the maximum total
// size. A batch in a datagram needs at least one item. A batch in a stream may be empty.
func (b Batch) limits() (fewest, most, item, total int) {
	switch b {
	case BatchEvents:
		return 1, MaxPacketItems, MaxOriginEvent, MaxPayload
	case BatchRepair:
		return 0, MaxRepairItems, MaxOriginEvent, MaxRepair
	case BatchRemovals:
		return 1, MaxPacketItems, MaxEventRaw, MaxPayload
	case BatchHealth:
		return 1, MaxPacketItems, MaxHealthReport, MaxPayload
	case BatchValues:
		return 0, 2 * MaxValues, MaxValue, MaxValuesBody
	case BatchClaims:
		return 0, MaxClaims + MaxRecords, MaxEventRaw, MaxClaims*(LengthSize+MaxClaim) + MaxRemovals
	case BatchEpochs:
		return 1, MaxPacketItems, MaxEpochStatement, MaxPayload
	case BatchRecords:
		return 1, MaxPacketItems, MaxRecord, MaxPayload
	case BatchRoster:
		return 0, MaxRecords, MaxRecord, MaxRoster
	case BatchIssuers:
		return 0, MaxIssuers, MaxIssuer, MaxIssuers * (LengthSize + MaxIssuer)
	case BatchRevocations:
		return 1, MaxPacketItems, MaxRevocation, MaxPayload
	case BatchAllRevocations:
		return 0, 2 * MaxRevocations, MaxRevocation, 2 * MaxRevocations * (LengthSize + MaxRevocation)
	case BatchQueries:
		return 1, MaxPacketItems, MaxQueryRaw, MaxPayload
	case BatchReplies:
		return 1, MaxPacketItems, MaxPacketReply, MaxPayload
	case BatchStatements:
		return 0, MaxStatements, MaxEpochStatement, MaxStatements * (LengthSize + MaxEpochStatement)
	}
	panic("internal error: unknown kind of batch")
}

func (b Batch) String() string {
	switch b {
	case BatchEvents, BatchRepair:
		return "batch of events"
	case BatchEpochs, BatchStatements:
		return "batch of epoch statements"
	case BatchRecords, BatchRoster:
		return "batch of node records"
	case BatchIssuers:
		return "batch of issuers"
	case BatchRevocations, BatchAllRevocations:
		return "batch of revocations"
	case BatchQueries:
		return "batch of queries"
	case BatchReplies:
		return "batch of replies"
	case BatchRemovals:
		return "batch of removals"
	case BatchHealth:
		return "batch of health reports"
	case BatchValues:
		return "batch of values"
	case BatchClaims:
		return "batch of claims"
	}
	return fmt.Sprintf("batch of kind %d", uint8(b))
}

// Append appends items to dst as a batch of this kind. It returns ErrTooLarge if there are too many items or
// bytes.
func (b Batch) Append(dst []byte, items [][]byte) ([]byte, error) {
	fewest, most, longest, total := b.limits()
	if len(items) < fewest {
		return dst, fmt.Errorf("%v: no items", b)
	}
	if len(items) > most {
		return dst, fmt.Errorf("%v: %d items, at most %d: %w", b, len(items), most, ErrTooLarge)
	}
	out := dst
	for _, item := range items {
		var err error
		if out, err = appendItem(out, item, longest); err != nil {
			return dst, fmt.Errorf("%v: %w", b, err)
		}
	}
	if size := len(out) - len(dst); size > total {
		return dst, fmt.Errorf("%v: %d bytes, at most %d: %w", b, size, total, ErrTooLarge)
	}
	return out, nil
}

// Parse reads a batch of this kind. The items share the memory of body. Parse checks all limits before it
// allocates.
func (b Batch) Parse(body []byte) ([][]byte, error) {
	fewest, most, longest, total := b.limits()
	if len(body) > total {
		return nil, fmt.Errorf("%v: %d bytes, at most %d: %w", b, len(body), total, ErrTooLarge)
	}
	count := 0
	for rest := body; len(rest) > 0; count++ {
		var err error
		if _, rest, err = nextItem(rest, longest); err != nil {
			return nil, fmt.Errorf("%v: %w", b, err)
		}
	}
	if count < fewest {
		return nil, fmt.Errorf("%v: no items", b)
	}
	if count > most {
		return nil, fmt.Errorf("%v: %d items, at most %d: %w", b, count, most, ErrTooLarge)
	}
	items := make([][]byte, count)
	for i := range items {
		items[i], body, _ = nextItem(body, longest) // the loop above has checked each item
	}
	return items, nil
}
