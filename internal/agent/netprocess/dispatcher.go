package netprocess

import (
	"net/http"
	"sync/atomic"

	"connectrpc.com/connect/v2"

	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/rpcauth"
)

const notRunningText = "the agent is not running yet"

// callDispatcher is an http.Handler that forwards authorized RPC calls to the service. Until the node runs,
// it returns an error that explains what the agent is waiting for. The zero value is ready to use.
type callDispatcher struct {
	waitReason atomic.Pointer[string]
	handler    atomic.Pointer[http.Handler]
}

// setWaitReason sets the error text that clients receive until the node runs. An empty text selects a generic message.
func (c *callDispatcher) setWaitReason(why string) { c.waitReason.Store(&why) }

// setHandler forwards all further calls to handler.
func (c *callDispatcher) setHandler(handler http.Handler) { c.handler.Store(&handler) }

func (c *callDispatcher) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if handler := c.handler.Load(); handler != nil {
		(*handler).ServeHTTP(w, r)
		return
	}
	why := notRunningText
	if reason := c.waitReason.Load(); reason != nil && *reason != "" {
		why = *reason
	}
	rpc.Refuse(w, r, rpcauth.Verdict(connect.CodeUnavailable.String()), why)
}

// refuseCall is like rpc.Refuse, but reports no client as unauthenticated until the node runs. Only the node reads the
// stored certificates of issuers, so the token may be valid.
func (c *callDispatcher) refuseCall(w http.ResponseWriter, r *http.Request, verdict rpcauth.Verdict, why string) {
	if verdict == rpcauth.Unauthenticated && c.handler.Load() == nil {
		verdict, why = rpcauth.Verdict(connect.CodeUnavailable.String()), notRunningText
	}
	rpc.Refuse(w, r, verdict, why)
}
