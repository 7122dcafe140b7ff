package enroll

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
)

// Conn is a TLS connection after its handshake.
type Conn interface {
	net.Conn
	ConnectionState() tls.ConnectionState
}

// What both ends of a connection export from TLS (RFC 8446, section 7.5). Nobody else has
// these bytes, and another connection has others.
const (
	channelLabel = "secgossip/1 channel"
	maskLabel    = "secgossip/1 knock mask"
)

// channelOf names a connection, so that what is signed for it counts on no other.
func channelOf(conn Conn) ([32]byte, error) {
	state := conn.ConnectionState()
	out, err := state.ExportKeyingMaterial(channelLabel, nil, 32)
	if err != nil {
		return [32]byte{}, fmt.Errorf("exporting from TLS: %w", err)
	}
	return [32]byte(out), nil
}

// maskKnockSecret puts a mask on the knock secret, or takes it off. TLS keeps what it received in
// buffers that nobody can wipe; under the mask they do not hold the secret.
func maskKnockSecret(conn Conn, secret []byte) error {
	state := conn.ConnectionState()
	pad, err := state.ExportKeyingMaterial(maskLabel, nil, knockSecretSize)
	if err != nil {
		return fmt.Errorf("exporting from TLS: %w", err)
	}
	defer clear(pad)
	if len(secret) != len(pad) {
		return errors.New("a knock secret has 32 bytes")
	}
	for i := range secret {
		secret[i] ^= pad[i]
	}
	return nil
}
