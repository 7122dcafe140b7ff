// Package wire encodes and parses the messages of the protocol, which docs/internals/protocol.md specifies. It uses no
// clock, socket or key of its own.
//
// A datagram consists of an encrypted Header and a padded payload, whose format depends on the PacketType. A
// stream begins with a Preamble, and then carries frames inside TLS 1.3 (see ReadFrame). Record, Statement
// and Revocation are signed, so any member may forward them. All numbers are big endian. limits.go contains
// the limits with their reasons.
//
// Each message has exactly one encoding: if a Parse function accepts some bytes, the matching Append function
// writes the same bytes. The result of a Parse function may share memory with its input, unless its comment
// states otherwise. An Append function that fails returns dst unchanged.
package wire
