// Package seal encrypts and decrypts datagrams. Only one receiver can open a datagram, and only once. The
// package uses no socket, clock or randomness of its own.
//
// A node has one Sender for each peer and epoch (a generation of the cluster's gossip key). It has one Inbox,
// which contains one Receiver for each peer and epoch. The Inbox decrypts the header of a datagram, and uses
// the hint in the header to find the Receiver. The header key depends only on the epoch secret and the
// receiver, so junk costs one AES block for each epoch.
//
// A traffic key is valid for one direction between two runs of two nodes, in one epoch. It is derived from
// the epoch secret and the X25519 shared secret of both nodes. So an attacker who has only the epoch secret
// reads nothing, and no member can impersonate another. A new boot nonce on either side requires new Senders
// and Receivers. keys.go shows the derivations; see also Protocol 4.4 and 10.
package seal
