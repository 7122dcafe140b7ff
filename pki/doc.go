// Package pki issues and verifies the identities of the nodes and clients in a cluster.
//
// Most programs start at package client, which calls an agent, or at package home, which makes them a member.
//
// A cluster is defined by its root key, whose hash is the [ClusterID]. An identity is a name, a [Kind] (node
// or client) and an Ed25519 public key. An [Authority] signs each identity twice: as an X.509 certificate for
// TLS (about 500 bytes), and as a [Credential] for packets (about 250 bytes). The authority is the offline
// root CA ([NewRoot]) or an issuer directly below it. An issuer belongs to a keeper, a node that may issue
// identities. Certificates have SPIFFE ids such as spiffe://CLUSTER/node/NAME.
//
// A [Trust] ([ParseBundle]) holds the trusted roots and the known issuers. It verifies chains and
// credentials, and creates TLS configurations. It accepts only certificates that exactly match the profile
// that an Authority writes. A credential does not include its issuer, so after [ErrUnknownSigner] get the
// issuer from any peer and call [Trust.AddIssuer].
//
// The caller always passes the time. Identities are valid from [Backdate] before they are signed, clocks may
// differ by [Tolerance], and no identity outlives its signer.
package pki
