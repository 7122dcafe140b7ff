package rpcauth

import (
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"
	"math"
	"strings"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
)

// An event travels in one packet, together with the token of its client. A long token leaves less than MaxEventPayload
// bytes for the payload. Then the event has only the digest and the size of its payload, and the client appends the
// payload to the signed event. Protocol 3.11.

// detachPayload replaces the payload of an event by its digest and size if that is necessary and sufficient
// to fit a packet. It returns the removed payload.
func (b *eventBody) detachPayload() []byte {
	if len(b.Payload) == 0 || cose.SignedSize(b) <= maxEventPacketBytes {
		return nil
	}
	payload, detached := b.Payload, *b
	digest := sha256.Sum256(payload)
	detached.Payload, detached.Digest, detached.Size = nil, digest[:], uint64(len(payload))
	if cose.SignedSize(&detached) > maxEventPacketBytes {
		return nil
	}
	*b = detached
	return payload
}

// SplitEvent returns the signed event in a result of SignEvent, and the payload that SignEvent has appended, if any.
// It verifies nothing.
func SplitEvent(raw []byte) (signed, payload []byte) {
	if len(raw) <= maxEventPacketBytes {
		return raw, nil
	}
	payload = cose.Trailer(raw)
	if len(payload) == 0 || len(payload) > MaxEventPayload {
		return raw, nil
	}
	return raw[:len(raw)-len(payload)], payload
}

// CheckTokenSize returns an error if a token with these grants would be too long. The token must be within
// the size limit, and must fit into a packet with the events and queries that it allows.
func CheckTokenSize(client pki.Name, grants []Grant) error {
	size := cose.SignedSize(claims{
		Subject: string(client), ExpiresAt: math.MaxUint32,
		NotBefore: math.MaxUint32, ID: make([]byte, 16), Grants: grants,
		Confirm: confirmation{okpKey{keyTypeOKP, curveEd25519, make([]byte, ed25519.PublicKeySize)}},
	})
	excess := size - maxTokenSize
	for _, grant := range grants {
		if verb := grant.Verb(); verb == FireEvent || verb == AskQuery {
			// An event with a digest is longer than a short query.
			event := eventBody{
				Coalesce: true, Digest: make([]byte, sha256.Size), Size: MaxLargePayload, requestBody: requestBody{
					ID: make([]byte, 16), Name: strings.TrimPrefix(string(grant), string(verb)),
					Token: make([]byte, size),
					LTime: maxUnixMillis, IssuedAt: maxUnixMillis, ExpiresAt: maxUnixMillis,
				},
			}
			excess = max(excess, cose.SignedSize(event)-maxEventPacketBytes)
		}
	}
	if excess > 0 {
		return fmt.Errorf("these %d grants need a token of %d bytes, but the limit is %d", len(grants), size, size-excess)
	}
	return nil
}
