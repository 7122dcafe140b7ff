// Package enroll implements the protocol by which a new host or client gets its identity in a cluster.
//
// An [Invitation] is one line of text with a secret and the addresses of a keeper, a node that issues
// certificates. By default it works once, for one name, and for ten minutes. On the new host, `secgossip
// enroll` generates keys, and an [Enrollee] connects to the keeper's gossip port. Both sides prove that they
// know the invitation. The host then sends a [Request], and the keeper ([Serve]) returns an [Answer]. A
// [Renewal] extends an existing identity. Section 12 of docs/internals/protocol.md specifies the messages.
//
// The package opens no sockets and signs no certificates. The caller provides the dial function, and package
// issuer signs.
package enroll

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/rpcauth"
)

const (
	// Life is the default time until an invitation expires. It is enough to paste the line into another
	// terminal, but a line that is found in a log later is useless.
	Life = rpcauth.InvitationLife

	// MaxLife is the longest lifetime that an operator can choose for an invitation. The inviting client must
	// stay valid for as long, and a regularly renewed client always has a month left.
	MaxLife = 30 * 24 * time.Hour

	// SecretSize is the size of the secret of an invitation in bytes.
	SecretSize = 16

	// MaxAddresses is the maximum number of keeper addresses in an invitation. Each address makes the line longer.
	MaxAddresses = 4

	prefix        = "sgi_"
	version       = 1
	sharedVersion = 2 // version byte of an invitation for several hosts
	checksumSize  = 4
	fixedSize     = 1 + cose.KeyIDSize + SecretSize + 4 + checksumSize
	maxSize       = fixedSize + MaxAddresses*(1+16+2)

	// textBase is the base of the text encoding. It uses only 0-9, a-z and A-Z, so that a double click
	// selects the whole line.
	textBase = 62

	// MaxTextLength is an upper bound for the length of an invitation, because a digit holds more than 5 bits.
	MaxTextLength = len(prefix) + maxSize*8/5
)

// ErrInvitation is returned if a text is not a complete and valid invitation.
var ErrInvitation = errors.New("not a valid invitation")

// Invitation is the content of an invitation line. Anyone who has the line can use it, so it must be kept secret.
type Invitation struct {
	Root      cose.KeyID // id of the cluster's root key
	Secret    [SecretSize]byte
	Ends      time.Time        // expiry, in whole seconds
	Addresses []netip.AddrPort // addresses of the keeper, in order of preference
	IsShared  bool             // for several hosts, which choose their own names
}

// New returns an invitation to a cluster with a random secret and no addresses.
func New(cluster [32]byte, ends time.Time) Invitation {
	i := Invitation{Root: cose.KeyID(cluster[:cose.KeyIDSize]), Ends: ends.Truncate(time.Second).UTC()}
	rand.Read(i.Secret[:])
	return i
}

// IsForCluster reports whether the invitation is for the cluster with this id.
func (i Invitation) IsForCluster(cluster [32]byte) bool {
	return i.Root == cose.KeyID(cluster[:cose.KeyIDSize])
}

// Text returns the line to paste. It includes at most MaxAddresses addresses.
func (i Invitation) Text() string {
	raw := append([]byte{version}, i.Root[:]...)
	if i.IsShared {
		raw[0] = sharedVersion
	}
	raw = append(raw, i.Secret[:]...)
	raw = binary.BigEndian.AppendUint32(raw, uint32(i.Ends.Unix()))
	for _, address := range i.Addresses[:min(len(i.Addresses), MaxAddresses)] {
		addr := address.Addr().Unmap().WithZone("").AsSlice()
		raw = append(append(raw, byte(len(addr))), addr...)
		raw = binary.BigEndian.AppendUint16(raw, address.Port())
	}
	raw = append(raw, checksum(raw)...)
	return prefix + new(big.Int).SetBytes(raw).Text(textBase)
}

// checksum returns the checksum that detects copying mistakes. It does not authenticate the invitation.
func checksum(raw []byte) []byte {
	sum := sha256.Sum256(raw)
	return sum[:checksumSize]
}

// decodeLine decodes an invitation line and verifies its checksum.
func decodeLine(text string) ([]byte, error) {
	body, ok := strings.CutPrefix(text, prefix)
	if !ok {
		return nil, fmt.Errorf("%w: it must start with %s", ErrInvitation, prefix)
	}
	if len(text) > MaxTextLength {
		return nil, fmt.Errorf("%w: expected at most %d characters, got %d",
			ErrInvitation, MaxTextLength, len(text))
	}
	number, ok := new(big.Int).SetString(body, textBase)
	if !ok || number.Text(textBase) != body { // SetString also accepts a sign and leading zeros
		return nil, fmt.Errorf("%w: it must contain only letters and digits", ErrInvitation)
	}
	raw := number.Bytes()
	if len(raw) < fixedSize || !bytes.Equal(checksum(raw[:len(raw)-checksumSize]), raw[len(raw)-checksumSize:]) {
		return nil, fmt.Errorf("%w: it is incomplete or was altered", ErrInvitation)
	}
	return raw, nil
}

// parseInvitation parses the result of decodeLine.
func parseInvitation(raw []byte) (Invitation, error) {
	if raw[0] != version && raw[0] != sharedVersion {
		return Invitation{}, fmt.Errorf("%w: it was created by a newer version; upgrade secgossip on this host",
			ErrInvitation)
	}
	i := Invitation{IsShared: raw[0] == sharedVersion}
	raw = raw[1 : len(raw)-checksumSize]
	raw = raw[copy(i.Root[:], raw):]
	raw = raw[copy(i.Secret[:], raw):]
	i.Ends = time.Unix(int64(binary.BigEndian.Uint32(raw)), 0).UTC()
	for raw = raw[4:]; len(raw) > 0; {
		size := int(raw[0])
		if len(raw) < 1+size+2 {
			return Invitation{}, fmt.Errorf("%w: it contains a truncated address", ErrInvitation)
		}
		addr, ok := netip.AddrFromSlice(raw[1 : 1+size])
		port := binary.BigEndian.Uint16(raw[1+size:])
		if !ok || addr.Is4In6() || addr.IsUnspecified() || port == 0 {
			return Invitation{}, fmt.Errorf("%w: it contains an invalid address", ErrInvitation)
		}
		i.Addresses = append(i.Addresses, netip.AddrPortFrom(addr, port))
		raw = raw[1+size+2:]
	}
	if len(i.Addresses) == 0 || len(i.Addresses) > MaxAddresses {
		return Invitation{}, fmt.Errorf("%w: it contains %d addresses, expected 1 to %d",
			ErrInvitation, len(i.Addresses), MaxAddresses)
	}
	return i, nil
}

// keysLabel is the prefix of the HKDF info for the keys of an invitation.
const keysLabel = "secgossip/1 invitation"

// Keys holds all keys that are derived from the secret of an invitation. Each key has one purpose.
type Keys struct {
	Verifier
	host ed25519.PrivateKey // signs the request of the host
}

// Verifier is the part of Keys that the keeper has. It can verify that a host has the secret, but cannot sign
// a request.
type Verifier struct {
	PreambleKey [32]byte          // HMAC key for the host's connection preamble
	KeeperKey   [32]byte          // HMAC key with which the keeper authenticates itself
	HostKey     ed25519.PublicKey // verifies the signature on the host's request
}

// Keys derives the keys of an invitation.
func (i Invitation) Keys() Keys {
	out, err := hkdf.Key(sha256.New, i.Secret[:], nil, keysLabel+string(i.Root[:]), 96)
	if err != nil {
		// 96 bytes are within the limit of HKDF.
		panic("internal error: deriving the keys of an invitation: " + err.Error())
	}
	host := ed25519.NewKeyFromSeed(out[64:])
	return Keys{Verifier{[32]byte(out[:32]), [32]byte(out[32:64]), host.Public().(ed25519.PublicKey)}, host}
}

// PreambleSize is the size in bytes of the connection preamble, the same as for a member.
const PreambleSize = 32

// NewPreamble returns the first bytes that the host sends: 16 random bytes and their MAC. It has no
// timestamp, so that a host with a wrong clock can connect and learn about the clock error.
func (v Verifier) NewPreamble() [PreambleSize]byte {
	var preamble [PreambleSize]byte
	rand.Read(preamble[:16])
	copy(preamble[16:], computeProof(v.PreambleKey, preamble[:16]))
	return preamble
}

// IsPreamble reports whether the bytes are a preamble for this invitation. The caller must detect replays.
func (v Verifier) IsPreamble(preamble [PreambleSize]byte) bool {
	return hmac.Equal(preamble[16:], computeProof(v.PreambleKey, preamble[:16])[:16])
}

func computeProof(key [32]byte, data []byte) []byte {
	h := hmac.New(sha256.New, key[:])
	h.Write(data)
	return h.Sum(nil)
}
