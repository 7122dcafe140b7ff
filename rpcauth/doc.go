// Package rpcauth authenticates clients and authorizes their RPC calls, events and queries.
//
// Most programs start at package client, which calls an agent, or at package home, which makes them a member.
//
// Every call, also on loopback, needs a TLS 1.3 client certificate of the cluster and a [Token]. A token is a
// signed list of permissions ([Grant], [Verb]) that is bound to the key of the certificate. So a stolen token
// is useless without the key, and the key is useless without a token. [Mint] signs tokens with the root key
// or with the issuing key of a keeper, a node that may issue certificates.
//
// On an agent, [Gate.Wrap] checks each HTTP request against the [Rule] of its procedure, rate-limits failed
// callers and reports an [AuditRecord]. The handler gets the caller from [PrincipalFrom].
//
// A call to one agent must not be enough to run a program on another host. So the client itself signs each
// event and query, with its token inside ([SignEvent], [SignQuery]). Every node checks both signatures with a
// [Verifier] before it relays, stores or runs anything. A compromised node can therefore withhold events, but
// cannot forge them.
package rpcauth
