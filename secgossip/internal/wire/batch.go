package wire

import "fmt"

// Batch is a kind of list, with its limits. Each item of the list follows its two-byte length.
type Batch struct {
	content            string // description of the items, for errors
	minItems, maxItems int    // a batch in a datagram needs an item; a batch in a stream may be empty
	maxItem, maxSize   int    // maximum size of one item and of the whole list, in bytes
}

// The kinds of batches.
var (
	// BatchEvents is the payload of PacketEvents and PacketRepair: events with their origin signatures.
	BatchEvents = Batch{"events", 1, MaxPacketItems, MaxOriginEvent, MaxPayload}
	// BatchEpochs is the payload of PacketEpochs: signed epoch statements, each followed by a credential.
	BatchEpochs = Batch{"epoch statements", 1, MaxPacketItems, MaxEpochStatement, MaxPayload}
	// BatchRecords is the payload of PacketRecords: signed node records and claims.
	BatchRecords = Batch{"node records", 1, MaxPacketItems, MaxRecord, MaxPayload}
	// BatchRoster is the body of FrameRoster: signed node records.
	BatchRoster = Batch{"node records", 0, MaxRecords, MaxRecord, MaxRoster}
	// BatchIssuers is the body of FrameIssuers: issuers' certificates in DER.
	BatchIssuers = Batch{"issuers", 0, MaxIssuers, MaxIssuer, MaxIssuers * (LengthSize + MaxIssuer)}
	// BatchStatements is the body of FrameEpochs: signed epoch statements, each followed by a credential.
	BatchStatements = Batch{
		"epoch statements", 0, MaxStatements, MaxEpochStatement, MaxStatements * (LengthSize + MaxEpochStatement),
	}
	// BatchRevocations is the payload of PacketRevocations: signed revocations, each followed by a credential.
	BatchRevocations = Batch{"revocations", 1, MaxPacketItems, MaxRevocation, MaxPayload}
	// BatchAllRevocations is the body of FrameRevocations: signed revocations, each followed by a credential.
	BatchAllRevocations = Batch{
		"revocations", 0, 2 * MaxRevocations, MaxRevocation, 2 * MaxRevocations * (LengthSize + MaxRevocation),
	}
	// BatchQueries is the payload of PacketQueries: signed queries.
	BatchQueries = Batch{"queries", 1, MaxPacketItems, MaxQueryRaw, MaxPayload}
	// BatchReplies is the payload of PacketReplies and PacketRelay: signed replies.
	BatchReplies = Batch{"replies", 1, MaxPacketItems, MaxPacketReply, MaxPayload}
	// BatchRemovals is the payload of PacketRemovals: signed removals and leave messages.
	BatchRemovals = Batch{"removals", 1, MaxPacketItems, MaxEventRaw, MaxPayload}
	// BatchHealth is the payload of PacketHealth: signed health reports.
	BatchHealth = Batch{"health reports", 1, MaxPacketItems, MaxHealthReport, MaxPayload}
	// BatchRepair is the body of FrameRepair: events with their origin signatures.
	BatchRepair = Batch{"events", 0, MaxRepairItems, MaxOriginEvent, MaxRepair}
	// BatchClaims is in the body of FrameClaims: claims of live nodes, then removals and leave messages.
	BatchClaims = Batch{"claims", 0, MaxClaims + MaxRecords, MaxEventRaw, MaxClaims*(LengthSize+MaxClaim) + MaxRemovals}
	// BatchValues is the body of FrameValues: signed values, each followed by a credential.
	BatchValues = Batch{"values", 0, 2 * MaxValues, MaxValue, MaxValuesBody}
)

// packetBatches holds the kind of batch of each packet type that contains a batch.
var packetBatches = map[PacketType]Batch{
	PacketEvents:      BatchEvents,
	PacketRepair:      BatchEvents,
	PacketEpochs:      BatchEpochs,
	PacketRecords:     BatchRecords,
	PacketRevocations: BatchRevocations,
	PacketQueries:     BatchQueries,
	PacketReplies:     BatchReplies,
	PacketRelay:       BatchReplies,
	PacketRemovals:    BatchRemovals,
	PacketHealth:      BatchHealth,
}

// Batch returns the kind of batch that packets of this type contain. For other types it returns a batch that
// accepts no item.
func (t PacketType) Batch() Batch { return packetBatches[t] }

func (b Batch) String() string { return "batch of " + b.content }

// Append appends items to dst as a batch of this kind. It returns ErrTooLarge if there are too many items or bytes.
func (b Batch) Append(dst []byte, items [][]byte) ([]byte, error) {
	if len(items) < b.minItems {
		return dst, fmt.Errorf("%v: no items", b)
	}
	if len(items) > b.maxItems {
		return dst, fmt.Errorf("%v: %d items, at most %d: %w", b, len(items), b.maxItems, ErrTooLarge)
	}
	out := dst
	for _, item := range items {
		var err error
		if out, err = appendItem(out, item, b.maxItem); err != nil {
			return dst, fmt.Errorf("%v: %w", b, err)
		}
	}
	if size := len(out) - len(dst); size > b.maxSize {
		return dst, fmt.Errorf("%v: %d bytes, at most %d: %w", b, size, b.maxSize, ErrTooLarge)
	}
	return out, nil
}

// Parse reads a batch of this kind. The items share the memory of body. Parse checks all limits before it allocates.
func (b Batch) Parse(body []byte) ([][]byte, error) {
	if len(body) > b.maxSize {
		return nil, fmt.Errorf("%v: %d bytes, at most %d: %w", b, len(body), b.maxSize, ErrTooLarge)
	}
	count := 0
	for rest := body; len(rest) > 0; count++ {
		var err error
		if _, rest, err = nextItem(rest, b.maxItem); err != nil {
			return nil, fmt.Errorf("%v: %w", b, err)
		}
	}
	if count < b.minItems {
		return nil, fmt.Errorf("%v: no items", b)
	}
	if count > b.maxItems {
		return nil, fmt.Errorf("%v: %d items, at most %d: %w", b, count, b.maxItems, ErrTooLarge)
	}
	items := make([][]byte, count)
	for i := range items {
		items[i], body, _ = nextItem(body, b.maxItem) // the loop above has checked each item
	}
	return items, nil
}

// CountFitting returns how many of the first items fit into room bytes of one datagram.
func CountFitting(items [][]byte, room int) int {
	n := 0
	for n < min(len(items), MaxPacketItems) {
		room -= LengthSize + len(items[n])
		if room < 0 {
			break
		}
		n++
	}
	return n
}
