// Package slots limits the resources that untrusted peers can occupy.
//
// A [Pool] limits the unauthenticated connections of a listener. Each [Conn] occupies a slot until its peer has
// authenticated. Slots are limited in total and per source address, and some are reserved for known sources. If no slot
// is free, a new connection evicts an old one. TLS handshakes use at most half of the CPUs.
//
// The package also has bounded containers for state that peers control: [Quota], [FairQueue], [GenerationalCache],
// [DigestCache] and [RecentSources]. A [RateLimit] limits the actions of each peer.
package slots
