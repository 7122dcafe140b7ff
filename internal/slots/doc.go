// Package slots bounds the connections that strangers hold of a listener.
//
// Each connection is unauthenticated at first, and takes a place until the caller has
// proven who it is. Their number is limited in all and for each source, and some are
// reserved for known sources: those at which the listener knows somebody.
//
// When no place is left, a new connection is not refused. An old one makes room instead and
// is closed without a reply: a silent one of the older half, or else the oldest. The argument
// is time. An honest caller is through within a few round trips; an attacker keeps a place
// for as long as possible. So to keep an honest caller out, it is not enough to come back
// whenever a place falls free, a few times a second: half of the places of the source, or of
// all, must be taken again within one round trip, before the caller has said its first bytes;
// or all of them within the few, by callers who begin as honest ones do. That also holds for
// a caller behind the same address as the attacker.
//
// Handshakes cost processor time, and anybody may start many. They take turns: they compute
// on half of the processors at most. A handshake that waits for bytes from the other end
// gives its turn back, so nobody can sit on one.
package slots
