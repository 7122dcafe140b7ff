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

// Labels for the TLS exporter (RFC 8446, section 7.5). The exported bytes are unique to a connection and
// known only to its two ends.
const (
	channelLabel = "secgossip/1 channel"
	maskLabel    = "secgossip/1 knock mask"
)

// channelBindingOf returns the TLS channel binding of a connection. A signature that covers it is valid only
// on that connection.
func channelBindingOf(conn Conn) ([32]byte, error) {
	state := conn.ConnectionState()
	out, err := state.ExportKeyingMaterial(channelLabel, nil, 32)
	if err != nil {
		return [32]byte{}, fmt.Errorf("exporting from TLS: %w", err)
	}
	return [32]byte(out), nil
}

// maskKnockSecret masks or unmasks the cluster's knock secret (the key of connection preambles) in place, by XOR with
// bytes from the TLS exporter. This keeps the plain secret out of the buffers of crypto/tls, which cannot be wiped.
func maskKnockSecret(conn Conn, secret []byte) error {
	state := conn.ConnectionState()
	pad, err := state.ExportKeyingMaterial(maskLabel, nil, knockSecretSize)
	if err != nil {
		return fmt.Errorf("exporting from TLS: %w", err)
	}
	defer clear(pad)
	if len(secret) != len(pad) {
		return errors.New("the knock secret must be 32 bytes long")
	}
	for i := range secret {
		secret[i] ^= pad[i]
	}
	return nil
}
