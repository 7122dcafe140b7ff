package rpc

import (
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"
)

// codecs returns the option that installs the protobuf codec and a strict JSON codec.
//
// Connect's default JSON codec ignores unknown fields, so the misspelled {"dryrun": true} would really rotate
// the keys. This codec rejects unknown fields. It writes the field names of agent.proto and includes zero
// values, so that scripts find every field.
func codecs() connecthttp.Option {
	json := connectproto.NewJSONCodec()
	json.UnmarshalOptions.DiscardUnknown = false
	json.MarshalOptions.UseProtoNames = true
	json.MarshalOptions.EmitDefaultValues = true
	return connecthttp.WithCodecs(connectproto.NewBinaryCodec(), json)
}
