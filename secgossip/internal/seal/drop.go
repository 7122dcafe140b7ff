package seal

// A Drop is the result of opening a datagram: Accepted, or the reason for dropping it. It is not an error
// value, so that a flood of junk causes no allocations.
type Drop uint8

// The results, in the order of the checks.
const (
	Accepted      Drop = iota
	DropSize           // invalid length
	DropHeader         // header does not decrypt: junk, another receiver or an unknown epoch
	DropSender         // unknown hint: an unknown peer, or keys from before a restart
	DropReplay         // seen before, older than the replay window, or past wire.StopAfter
	DropSeal           // valid header, but the body is forged or damaged
	DropPlaintext      // authentic, but with a wrong length or padding

	// DropCount is the number of Drop values.
	DropCount
)

// String returns the one-word name that counters and metrics use.
func (d Drop) String() string {
	switch d {
	case Accepted:
		return "accepted"
	case DropSize:
		return "size"
	case DropHeader:
		return "door"
	case DropSender:
		return "sender"
	case DropReplay:
		return "replay"
	case DropSeal:
		return "seal"
	case DropPlaintext:
		return "plaintext"
	}
	return "unknown"
}
