package rpc

import (
	"crypto/ed25519"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// BuildTables builds the lookup tables that libraries would otherwise build during the first TLS call. That
// takes about 2 ms. Call it in a goroutine at startup, so that another processor does the work.
func BuildTables() {
	ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)) // the key is discarded
	secgossipv1.File_secgossip_v1_agent_proto.Services().Get(0).Methods()
}
