package rpc

import (
	"net/http"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/secgossip/secgossip/rpcauth"
)

// Refuse writes an error in the caller's protocol, so that streaming and gRPC clients also receive the
// message. Use it as rpcauth.GateConfig.Refuse.
func Refuse(w http.ResponseWriter, r *http.Request, verdict rpcauth.Verdict, message string) {
	var code connect.Code
	if err := code.UnmarshalText([]byte(verdict)); err != nil {
		code = connect.CodeUnauthenticated // unknown verdict; reveal as little as possible
	}
	if code == connect.CodeUnauthenticated {
		w.Header().Set("WWW-Authenticate", "Bearer") // RFC 9110, section 15.5.2
	}
	// Write fails only if the caller has disconnected.
	_ = connecthttp.NewErrorWriter().Write(w, r, connect.NewError(code, message))
}
