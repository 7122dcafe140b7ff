package wire

import "time"

// The layout of a datagram. These values are part of the protocol, so both ends must agree on them. Protocol 8.1.
const (
	// MaxDatagram is the maximum size of a datagram in bytes, chosen to avoid fragmentation. Every IPv6 path
	// supports packets of 1,280 bytes (RFC 8200, section 5). The IPv6 and UDP headers leave 1,232 bytes,
	// which is rounded down to a multiple of DatagramStep.
	MaxDatagram = 1216

	// DatagramStep is the unit to which datagrams are padded, so that their length reveals little. There are
	// 19 possible lengths, and padding costs 32 bytes on average.
	DatagramStep = 64

	// MinDatagram is the minimum size of a datagram in bytes.
	MinDatagram = DatagramStep

	// HeaderSize is the size of the encrypted header. It is one AES block, so that junk is cheap to reject.
	HeaderSize = 16

	// TagSize is the size of the untruncated AES-GCM tag.
	TagSize = 16

	// LengthSize is the size of the length prefix of each variable-length field in a datagram.
	LengthSize = 2

	// MaxPayload is the maximum size of the payload of one datagram: 1216 - 16 - 2 - 16 = 1182.
	MaxPayload = MaxDatagram - HeaderSize - LengthSize - TagSize

	// HintSize is the size of the hint that identifies a traffic key. Among 4,096 senders, two 48-bit hints
	// collide once in 2^48 / 2^23 = 2^25 epochs. Package seal handles such collisions.
	HintSize = 6

	// MaxGossipPacket is the maximum size of a memberlist packet that a node sends. With the count of evidence, which
	// takes one byte, the packet can be forwarded.
	MaxGossipPacket = MaxForwardedPayload - 1

	// MaxCounter is the largest counter that fits into the 40 bits of a header. Package seal stops much
	// earlier, at StopAfter.
	MaxCounter = 1<<40 - 1
)

// Limits for traffic keys and epochs.
const (
	// ReplayWindow is how many packet numbers a datagram may lag the newest datagram of its sender. That is
	// 0.8 s at 10,000 datagrams a second, and costs 1 KiB for each sender and epoch.
	ReplayWindow = 8192

	// RekeyAfter is the number of datagrams that one key seals. The counter divided by RekeyAfter is the
	// generation of the key. 2^30 messages of 75 AES blocks are q = 2^36.2 blocks, so an attacker's advantage
	// is q^2 / 2^129, about 2^-57.
	RekeyAfter = 1 << 30

	// StopAfter is the maximum number of datagrams that a sender seals in one epoch, in four key generations.
	// At 10,000 datagrams a second to one peer, the epoch must be rotated within five days.
	StopAfter = 4 * RekeyAfter

	// MaxEpochs is the maximum number of epochs that a node stores: the primary, its successor, its
	// predecessor, and one more if two keepers act at once. A junk datagram costs one AES block for each epoch.
	MaxEpochs = 4

	// MaxRemovedEpochs is the number of removed epochs that a node remembers, so that it never adds them
	// again. That covers 42 days of hourly rotation in 24 KiB. Older epochs are rejected by their number.
	MaxRemovedEpochs = 1024
)

// Limits for the contents of datagrams. Sizes are in bytes.
const (
	// MaxPacketItems is the maximum number of signed items in one datagram. An empty COSE_Sign1 takes 1 tag +
	// 1 array + 22 protected header + 1 unprotected + 1 payload + 66 signature = 92 bytes. With its length it
	// takes 94, and 1182 / 94 = 12.
	MaxPacketItems = 12

	// MaxEventPayload and MaxEventName limit an event whose payload travels in gossip packets. Serf's default
	// limit for both together is 512.
	MaxEventPayload = 512
	MaxEventName    = 64

	// MaxEventRaw is the maximum size of a signed event with its token. 92 COSE + 515 payload + 66 name + 60
	// id and times leave 367 for token and target. The event must fit into one datagram with its origin
	// signature: 1182 - 2 - 80 = 1100.
	MaxEventRaw = 1100

	// MaxLargePayload is the maximum size of a payload that travels separately from its event. 1 MiB takes 8
	// seconds at 1 Mbit/s. A node stores at most 1,024 payloads and 64 MiB. At most 12 are in memory for
	// transfers, four incoming and eight outgoing.
	MaxLargePayload = 1 << 20

	// MaxForwardedDatagram is the maximum size of the datagram inside a Forward. It is the largest multiple
	// of DatagramStep up to 1182 - 8 = 1174.
	MaxForwardedDatagram = 1152

	// MaxForwardedPayload is the maximum payload of a forwarded datagram: 1152 - 16 - 2 - 16 = 1118. Senders
	// fill packets only up to this size. A larger item travels alone.
	MaxForwardedPayload = MaxForwardedDatagram - HeaderSize - LengthSize - TagSize

	// PartsRequestSize is the size of a PartsRequest: 32 + 2 + 2 bytes.
	PartsRequestSize = 36

	// PartSize is the maximum number of payload bytes in one Part. With its 10 bytes of header, a Part still
	// fits into a Forward.
	PartSize = 1024

	// MaxParts is the maximum number of parts of a payload. It is enough for the largest reply.
	MaxParts = (MaxReplyRaw + PartSize - 1) / PartSize

	// OfferSize is the size of an Offer: 32 bytes of digest and 4 bytes of size.
	OfferSize = 36

	// MaxProbeSubjects is the maximum number of other nodes that a Probe asks about. A longer table would not
	// be readable.
	MaxProbeSubjects = 32

	// ReceiptSize is the size of an event's key, a truncated hash of the client's key and the event id. Among the
	// 2^19 events of a full journal, keys collide with a probability of 2^-91.
	ReceiptSize = 16

	// AuditHeadSize is the size of an AuditHead: a record number and a hash.
	AuditHeadSize = 40

	// OriginSignatureSize is the size of the prefix that an origin adds to an event: key hint, run ID,
	// sequence and signature. MaxOriginEvent is the maximum size of an event with that prefix.
	OriginSignatureSize = 8 + 4 + 4 + 64
	MaxOriginEvent      = OriginSignatureSize + MaxEventRaw

	// SummaryEntrySize is the size of a SummaryEntry: key hint, run ID, sequence and bitmap. MaxSummaryEntries
	// is the number of entries that fit into a packet after the range: (1182 - 16) / 24 = 48.
	SummaryEntrySize  = 8 + 4 + 4 + 8
	MaxSummaryEntries = (MaxPayload - 16) / SummaryEntrySize

	// MaxForwardedSummaryEntries is the number of entries that a node puts into one packet: (1118 - 16) / 24 = 45.
	MaxForwardedSummaryEntries = (MaxForwardedPayload - 16) / SummaryEntrySize

	// MaxFullSummaryEntries is the maximum number of entries of a summary on a stream. It allows eight runs
	// of each node, in 786,432 bytes.
	MaxFullSummaryEntries = 8 * MaxRecords

	// MaxQueryRaw is the maximum size of a signed query with its token, origin and filters. The client of a
	// larger query gets an error.
	MaxQueryRaw = MaxEventRaw

	// MaxPacketReply is the maximum size of a signed reply in a datagram. 190 bytes of overhead leave 990 for
	// the answer.
	MaxPacketReply = MaxPayload - LengthSize

	// ReplyAckSize is the size of a ReplyAck: a query id and the kind of the reply.
	ReplyAckSize = QueryIDSize + 1

	// QueryIDSize is the size of a query id, a truncated hash of the client's key and a value that the client chooses.
	QueryIDSize = 16

	// TagsDigestSize is half the size of a SHA-256. A collision takes 2^64 steps, and only helps a node to
	// misreport its own tags.
	//
	// MaxClaim is the size of an alive claim: type, key hint, run ID, incarnation, tags digest and signature.
	// A suspicion has an 8-byte hint instead of the digest.
	TagsDigestSize = 16
	MaxClaim       = 1 + 8 + 4 + 4 + TagsDigestSize + 64

	// NonceSize is the size of the nonce in a Vouch: the probe's sequence number and 12 random bytes.
	NonceSize = 16

	// ChallengeSize is the size of a path challenge. It is the maximum payload, so that a response confirms
	// the path for all packets. ResponseSize is the size of a token and a time.
	ChallengeSize = MaxPayload
	ResponseSize  = 8 + 8
)

// Limits for signed records and statements. Sizes are in bytes.
const (
	// BootSize is the size of a boot nonce. Eight random bytes distinguish the runs of a node, and eight
	// bytes encode its version. See NewBootNonce. Protocol 10.1 explains why eight random bytes are enough.
	BootSize = 16

	// MaxName is the maximum length of a node name, the same as for a DNS label.
	MaxName = 63

	// MaxEndpoints is the maximum number of addresses of a node. It allows IPv4 and IPv6 on four networks.
	MaxEndpoints = 8

	// MaxCredential is the maximum size of a credential. A typical credential has 250 bytes, and a credential
	// with the longest names has 429.
	MaxCredential = 448

	// MaxRecord is the maximum size of a signed node record: 94 COSE + 1 map + 66 name + 10 sequence + 18
	// boot nonce + 154 endpoints + 452 credential + 2 leaving = 797. A packet with such a record has
	// 1182 - 1 - 2 - 800 = 379 bytes left for memberlist.
	MaxRecord = 800

	// MaxReason is the maximum length of the reason in an epoch statement or revocation.
	MaxReason = 64

	// MaxEpochStatement is the maximum size of a signed epoch statement: 94 COSE + 1 map + 2 action + 10
	// number + 35 previous + 35 commitment + 66 keeper + 10 issued + 67 reason + 18 digest of revocations +
	// 158 named revocations = 496.
	MaxEpochStatement = 512

	// SubjectSize is the size of the truncated hash of a revocation's subject. Among 1,024 subjects, hashes collide
	// with a probability of 2^-109. RevocationsDigestSize is the size of the truncated digest of all revocations.
	SubjectSize           = 16
	RevocationsDigestSize = 16

	// NamedRevocationSize is the size of a NamedRevocation: subject hash and time. MaxNamedRevocations is
	// their maximum number in one epoch statement: 6 x (2 + 24) + 2 = 158 bytes.
	NamedRevocationSize = SubjectSize + 8
	MaxNamedRevocations = 6

	// MaxRevocation is the maximum size of an item in a batch of revocations, which also contains
	// credentials. A signed revocation is smaller: 94 COSE + 1 map + 2 verb + 2 kind + 66 name + 35 key + 10
	// before + 66 keeper + 10 issued + 67 reason = 353.
	MaxRevocation = MaxCredential

	// MaxLeaveMessage is the maximum size of a signed leave message: 94 COSE + 1 map + 66 name + 10 sequence
	// = 171.
	MaxLeaveMessage = 171

	// MaxHealthReport is the maximum size of a signed health report that a node accepts. A node signs at most 1,116
	// bytes, which can be forwarded. 211 bytes of overhead leave 905, enough for four problems with their next steps.
	MaxHealthReport = MaxPayload - LengthSize

	// MaxValues is the maximum number of names that a host stores values for. Keepers accept 64 names with a text, and
	// the remaining slots hold names that were unset.
	MaxValues = 256

	// MaxValueText is the maximum length of the text of a value. The inline payload of an event has the same limit.
	MaxValueText = 512

	// MaxValue is the maximum length of a signed value. It has room for the longest names and text.
	MaxValue = 1024

	// MaxValuesBody is the maximum length of a BatchValues: all values with their credentials.
	MaxValuesBody = 2 * MaxValues * (LengthSize + MaxValue)

	// MaxValueRequest is the maximum length of a client's request to set a value, with the longest token.
	MaxValueRequest = 4096

	// ValuesDigestSize is the length of the digest of a host's values, a SHA-256.
	ValuesDigestSize = 32

	// ValueIDSize is the length of the id of a value.
	ValueIDSize = 16

	// ValueIndexEntrySize is the length of an entry in FrameValueIndex: the first bytes of the digest of a value.
	ValueIndexEntrySize = 16

	// MaxRevocations is the maximum number of revoked subjects in a cluster. Their revocations and
	// credentials take up to 922 KB in a stream.
	MaxRevocations = 1024
)

// Limits for streams. Sizes are in bytes.
const (
	// FrameHeaderSize is the size of a frame's type and length.
	FrameHeaderSize = 5

	// MaxRecords is the maximum number of nodes in a roster, and so in a cluster.
	MaxRecords = 4096

	// MaxRoster is the maximum size of a roster frame: 4096 x (2 + 800) = 3,284,992 bytes. That is within the
	// memory budget of 4 MiB for one exchange.
	MaxRoster = MaxRecords * (LengthSize + MaxRecord)

	// MaxClaims is the maximum number of claims in a frame. Each node has two: the latest claim of its
	// current run, and the latest claim of its earlier runs.
	MaxClaims = 2 * MaxRecords

	// MaxRemovals limits the total size of removals and leave messages in a stream. 4,096 leave messages take
	// 708,608 bytes, and 950 of the largest removals take 1 MiB.
	MaxRemovals = 1 << 20

	// MaxIssuers is the maximum number of issuers in a cluster. MaxIssuer is the maximum size of an issuer's
	// certificate in DER. A typical certificate has 500 bytes, and a certificate with the longest names has 700.
	MaxIssuers = 64
	MaxIssuer  = 1024

	// MaxStatements is the maximum number of epoch statements in one frame. The stored epochs need 12: install, use and
	// remove for each of the MaxEpochs epochs. The remainder lets a node that was offline follow the chain of epochs.
	MaxStatements = 64

	// MaxStreamBytes limits the bytes that memberlist may read from one stream after the sync. 4,096 members
	// with 512 bytes of tags and 200 bytes of state each take 2.8 MiB.
	MaxStreamBytes = 4 << 20

	// AckSize is the size of an Ack: three epoch numbers and a count.
	AckSize = 32

	// MaxHello is the maximum size of a Hello: 1 map + 2 purpose + 803 record + 36 digest + 30 numbers = 872.
	MaxHello = MaxRecord + 72

	// MaxSummaryBody is the maximum size of a summary on a stream. MaxRepair limits the size of the missing
	// events in one sync. That is about 900 events, which take 4 of the sync's 15 seconds at 1 Mbit/s.
	// MaxRepairItems follows from the minimum event size of 128 bytes.
	MaxSummaryBody = 16 + MaxFullSummaryEntries*SummaryEntrySize
	MaxRepair      = 512 << 10
	MaxRepairItems = MaxRepair / 128

	// MaxReplyRaw is the maximum size of a signed reply: an answer of 1 MiB and 190 bytes of overhead,
	// rounded up.
	MaxReplyRaw = 1<<20 + 256

	// PayloadRequestSize is the size of a request for a payload, which is the payload's SHA-256.
	PayloadRequestSize = 32

	// SecretSize is the size of an epoch secret. SecretRequestSize is the size of an epoch number and a commitment.
	SecretSize        = 32
	SecretRequestSize = 8 + 32

	// MaxRenewal is the maximum size of a renewal request: a client's token, its certificate and its issuer's
	// certificate. MaxRenewalReply is the maximum size of the answer, which has a token or a node's
	// credential, the certificates and some text.
	MaxRenewal      = 4096
	MaxRenewalReply = 4096

	// EnrollmentsRequestSize is the size of a request for enrollments, which is a digest.
	EnrollmentsRequestSize = 32
	// MaxEnrollments is the maximum size of a keeper's list of enrolled identities. It is enough for 8,000 identities.
	MaxEnrollments = 1 << 20

	// MaxFallbackPacket is the maximum size of a packet on the TCP fallback: a type and a payload.
	MaxFallbackPacket = 1 + MaxPayload

	// MaxRefusalText is the maximum length of the text in a Refusal, one line for the receiver's log.
	MaxRefusalText = 128

	// PreambleSize is the size of a Preamble.
	PreambleSize = 32

	// PreambleTolerance is the maximum difference between a preamble's time and the listener's clock.
	// Certificates tolerate the same skew. A listener stores preambles for at least twice as long.
	PreambleTolerance = 2 * time.Minute
)

// maxUnixSeconds is 9999-12-31T23:59:59Z. Parsers reject later times, so that time arithmetic cannot overflow.
const maxUnixSeconds = 253402300799
