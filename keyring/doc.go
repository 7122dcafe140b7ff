// Package keyring keeps secrets and private keys in locked memory, and stores them in encrypted files.
//
// Most programs start at package client, which calls an agent, or at package home, which makes them a member.
//
// A [Secret] is 32 random bytes from which keys are derived. A [SigningKey] is an Ed25519 key, and an
// [AgreementKey] is an X25519 key. All three are handles that print only a fingerprint, also in JSON and
// logs. Their bytes are in a locked, read-only page with guard pages, which is never swapped or dumped.
// Destroy wipes the page, and later use returns [ErrDestroyed].
//
// A [Keyring] holds the epochs (generations of the gossip key) of an agent, and the knock secret, which
// authenticates connection preambles. A [File] stores a keyring on disk. A [Locker] encrypts files with a
// passphrase, a machine key or an age identity. The files are ordinary age files, so an operator can also
// decrypt them with the age command.
//
// Call [Harden] before you create the first secret. Call memguard.Purge as the last step of the process,
// because it destroys every handle.
package keyring
