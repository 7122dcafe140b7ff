package link

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// CloseTimeout limits how long handlers and calls may take to end.
	CloseTimeout = 5 * time.Second
	// InUseTimeout is how long startup waits for a home or a port that another agent uses. A stopping agent
	// needs at most 5 s to leave, and its handlers get 3 s.
	InUseTimeout = 10 * time.Second
)

// Limits for the fields of messages.
const (
	// MaxList is the maximum number of elements in any list, as in package cose.
	MaxList = 4096
	// MaxName limits names, kinds and event ids, in bytes. It also limits the number of entries in some short lists.
	MaxName = 256
	// MaxText limits an error or a hint, in bytes. It is large because one error can list many invalid settings.
	MaxText = 8 << 10
	// MaxMembers is the maximum number of members in one Members message. A sender also starts a new message when the
	// tags reach MaxMemberTags bytes.
	MaxMembers    = 1024
	MaxMemberTags = 512 << 10
	// MaxHandlers is the maximum number of handlers in a Report.
	MaxHandlers = 1024
	// MaxRuns is the maximum number of listed runs. It equals the history length of package handler.
	MaxRuns = 64
	// DefaultRuns is the number of listed runs if a client specifies no limit.
	DefaultRuns = 20
	// MaxValueRequests is the maximum length of Values.Requests. Keepers accept half as many values.
	MaxValueRequests = 128
	// MaxProviders is the maximum number of providers, the programs that print addresses of nodes.
	MaxProviders = 16
	// MaxAcceptedIdentitiesSize is the maximum size of AcceptedIdentities.All, in bytes. It fits a thousand identities.
	MaxAcceptedIdentitiesSize = 40_000

	maxPayload           = 1 << 20   // bytes of an event's payload, as in rpcauth, and of an enrollment list
	maxSignedMessageSize = 4 << 10   // rpcauth.MaxEventSize
	maxStatement         = 2 << 10   // bytes of a revocation or a credential; above pki.MaxCredential
	maxTrustList         = 128 << 10 // bytes of a trust list, as in pki
	maxTag               = 4 << 10   // bytes of a tag value; secgossip.CheckTags applies it to all tags together
	maxKeeperAnswerSize  = 8 << 10   // bytes of a keeper's answer
	maxBundle            = 40 << 10
	maxSettings          = 48 << 10
	maxValues            = 256  // values that a host stores, as in package wire
	maxValueItem         = 1024 // bytes of a signed value, and of its credential
)

// isWithinLimits reports whether the fields of a message are valid. The sender and the receiver both check this, so
// that an oversized request of a client causes an error, and does not end the link.
func isWithinLimits(message any) bool {
	m, hasLimits := message.(interface{ isValid() bool })
	return !hasLimits || m.isValid()
}

// areTextsWithinSize reports whether no text has more than maxSize bytes.
func areTextsWithinSize[T string | []byte](maxSize int, texts ...T) bool {
	return !slices.ContainsFunc(texts, func(text T) bool { return len(text) > maxSize })
}

// CheckSettings returns an error if the encoded settings of the network process are too large.
func CheckSettings(text []byte) error {
	if len(text) > maxSettings {
		return fmt.Errorf("the settings have %d bytes: at most %d", len(text), maxSettings)
	}
	return nil
}

// TruncateText returns text as valid UTF-8 of at most limit bytes. A message with invalid UTF-8 would end the link.
func TruncateText(text string, limit int) string {
	text = strings.ToValidUTF8(text, "?")
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "")
}

// TruncateNames truncates list to MaxHandlers entries, and each entry to MaxName bytes.
func TruncateNames(list []string) (out []string) {
	for _, text := range list[:min(len(list), MaxHandlers)] {
		out = append(out, TruncateText(text, MaxName))
	}
	return out
}
