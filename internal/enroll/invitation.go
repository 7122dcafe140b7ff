// Package enroll is how a host that has no keys of a cluster gets them.
//
// A keeper's agent makes an invitation: one line of text, for one name, that works once
// and for ten minutes unless the operator says otherwise. On the new host `secgossip enroll` reads it, makes the keys there,
// and connects to the keeper's gossip port. Protocol 12 has every byte.
//
// The package has the formats and both ends of that conversation. It opens no socket and
// signs no certificate: a host dials itself, and package issuer signs.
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
	// Life is how long an invitation can be used: enough to change to another terminal and
	// paste a line, too little to find it in a log the next day.
	Life = rpcauth.InvitationLife

	// MaxLife is the most that an operator can choose. The client that invites must be valid for as long, and a
	// client that is renewed always has a month left.
	MaxLife = 30 * 24 * time.Hour

	// SecretSize is the size of the secret, in bytes. Nobody can guess 128 bits.
	SecretSize = 16

	// MaxAddresses is how many addresses of the keeper a line holds. Each makes it longer.
	MaxAddresses = 4

	prefix        = "sgi_"
	version       = 1
	sharedVersion = 2 // in place of the version: the host says its name
	checksumSize  = 4
	fixedSize     = 1 + cose.KeyIDSize + SecretSize + 4 + checksumSize
	maxSize       = fixedSize + MaxAddresses*(1+16+2)

	// textBase is the base of the text: 0-9, a-z and A-Z, which a double click selects as a whole.
	textBase = 62

	// MaxText bounds the length of a line: a digit holds more than 5 bits.
	MaxText = len(prefix) + maxSize*8/5
)

// ErrInvitation says that a text is no invitation, or not the whole of one.
var ErrInvitation = errors.New("not a valid invitation")

// Invitation is what the line says. It can be used by anybody who has it, so it is a secret
// until then.
type Invitation struct {
	Root      cose.KeyID // id of the cluster's root key
	Secret    [SecretSize]byte
	Ends      time.Time        // in whole seconds
	Addresses []netip.AddrPort // of the keeper, the preferred one first
	IsShared  bool             // it is for several hosts, and each says its name
}

// New makes an invitation to a cluster with a fresh secret. It has no addresses yet.
func New(cluster [32]byte, ends time.Time) Invitation {
	i := Invitation{Root: cose.KeyID(cluster[:cose.KeyIDSize]), Ends: ends.Truncate(time.Second).UTC()}
	rand.Read(i.Secret[:])
	return i
}

// IsForCluster reports whether the invitation is to the cluster with this id.
func (i Invitation) IsForCluster(cluster [32]byte) bool {
	return i.Root == cose.KeyID(cluster[:cose.KeyIDSize])
}

// Text returns the line to paste, with the first MaxAddresses of the addresses.
func (i Invitation) Text() string {
	raw := append([]byte{version}, i.Root[:]...)
	if i.IsShared {
		raw[0] = sharedVersion
	}
	raw = append(raw, i.Secret[:]...)
	raw = binary.BigEndian.AppendUint32(raw, uint32(i.Ends.Unix()))
	for _, at := range i.Addresses[:min(len(i.Addresses), MaxAddresses)] {
		addr := at.Addr().Unmap().WithZone("").AsSlice()
		raw = append(append(raw, byte(len(addr))), addr...)
		raw = binary.BigEndian.AppendUint16(raw, at.Port())
	}
	raw = append(raw, checksum(raw)...)
	return prefix + new(big.Int).SetBytes(raw).Text(textBase)
}

// checksum finds mistakes in copying. It proves nothing.
func checksum(raw []byte) []byte {
	sum := sha256.Sum256(raw)
	return sum[:checksumSize]
}

// Parse reads a line. The error never repeats it.
func Parse(text string) (Invitation, error) {
	raw, err := decodeLine(text)
	if err != nil {
		return Invitation{}, err
	}
	return parseInvitation(raw)
}

// decodeLine returns the bytes of a line, whose checksum is right.
func decodeLine(text string) ([]byte, error) {
	body, ok := strings.CutPrefix(text, prefix)
	if !ok {
		return nil, fmt.Errorf("%w: it begins with %s", ErrInvitation, prefix)
	}
	if len(text) > MaxText {
		return nil, fmt.Errorf("%w: it has at most %d characters, and this has %d", ErrInvitation, MaxText, len(text))
	}
	number, ok := new(big.Int).SetString(body, textBase)
	if !ok || number.Text(textBase) != body { // SetString also takes a sign and leading zeros
		return nil, fmt.Errorf("%w: it holds letters and digits only", ErrInvitation)
	}
	raw := number.Bytes()
	if len(raw) < fixedSize || !bytes.Equal(checksum(raw[:len(raw)-checksumSize]), raw[len(raw)-checksumSize:]) {
		return nil, fmt.Errorf("%w: a part is missing or was changed", ErrInvitation)
	}
	return raw, nil
}

// parseInvitation reads what decodeLine has returned.
func parseInvitation(raw []byte) (Invitation, error) {
	if raw[0] != version && raw[0] != sharedVersion {
		return Invitation{}, fmt.Errorf("%w: it was made by a later version of secgossip: upgrade this one", ErrInvitation)
	}
	i, err := parseBody(raw[1 : len(raw)-checksumSize])
	i.IsShared = raw[0] == sharedVersion
	return i, err
}

// parseBody reads what is between version and checksum.
func parseBody(raw []byte) (Invitation, error) {
	var i Invitation
	raw = raw[copy(i.Root[:], raw):]
	raw = raw[copy(i.Secret[:], raw):]
	i.Ends = time.Unix(int64(binary.BigEndian.Uint32(raw)), 0).UTC()
	for raw = raw[4:]; len(raw) > 0; {
		size := int(raw[0])
		if len(raw) < 1+size+2 {
			return Invitation{}, fmt.Errorf("%w: an address is cut off", ErrInvitation)
		}
		addr, ok := netip.AddrFromSlice(raw[1 : 1+size])
		port := binary.BigEndian.Uint16(raw[1+size:])
		if !ok || addr.Is4In6() || addr.IsUnspecified() || port == 0 {
			return Invitation{}, fmt.Errorf("%w: an address is invalid", ErrInvitation)
		}
		i.Addresses = append(i.Addresses, netip.AddrPortFrom(addr, port))
		raw = raw[1+size+2:]
	}
	if len(i.Addresses) == 0 || len(i.Addresses) > MaxAddresses {
		return Invitation{}, fmt.Errorf("%w: %d addresses, want 1 to %d", ErrInvitation, len(i.Addresses), MaxAddresses)
	}
	return i, nil
}

// keysLabel is what the secret of an invitation is expanded for.
const keysLabel = "secgossip/1 invitation"

// Keys are made of the secret. Each has one use.
type Keys struct {
	Verifier
	host ed25519.PrivateKey // signs what the host asks for
}

// Verifier is the part of Keys that the keeper has. It recognises who has the secret, and
// cannot be used in its place.
type Verifier struct {
	PreambleKey [32]byte          // HMAC key of the first bytes that the host sends
	KeeperKey   [32]byte          // HMAC key by which the keeper proves itself
	HostKey     ed25519.PublicKey // of the key by which the host does
}

// Keys derives the keys of an invitation.
func (i Invitation) Keys() Keys {
	out, err := hkdf.Key(sha256.New, i.Secret[:], nil, keysLabel+string(i.Root[:]), 96)
	if err != nil {
		panic("internal error: deriving the keys of an invitation: " + err.Error()) // 96 bytes are never too many
	}
	host := ed25519.NewKeyFromSeed(out[64:])
	return Keys{Verifier{[32]byte(out[:32]), [32]byte(out[32:64]), host.Public().(ed25519.PublicKey)}, host}
}

// PreambleSize is the size of a knock, as a member's.
const PreambleSize = 32

// NewPreamble makes the first bytes that the host sends: 16 random ones and their MAC. They
// hold no time, since a clock that is wrong is something that the host must be told.
func (v Verifier) NewPreamble() [PreambleSize]byte {
	var knock [PreambleSize]byte
	rand.Read(knock[:16])
	copy(knock[16:], computeProof(v.PreambleKey, knock[:16]))
	return knock
}

// IsPreamble reports whether these bytes were made with the invitation. That they have not
// come before is the keeper's to remember.
func (v Verifier) IsPreamble(knock [PreambleSize]byte) bool {
	return hmac.Equal(knock[16:], computeProof(v.PreambleKey, knock[:16])[:16])
}

func computeProof(key [32]byte, data []byte) []byte {
	h := hmac.New(sha256.New, key[:])
	h.Write(data)
	return h.Sum(nil)
}
