package serf

import "github.com/hashicorp/go-msgpack/v2/codec"

// Codec returns the MessagePack settings of Serf's RPC, which encode strings and byte slices as different types.
func Codec() *codec.MsgpackHandle { return &codec.MsgpackHandle{WriteExt: true} }
