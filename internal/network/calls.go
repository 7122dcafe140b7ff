package network

import (
	"net/http"
	"sync/atomic"

	"connectrpc.com/connect/v2"

	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/rpcauth"
)

// callDispatcher answers the clients that the gate lets in. Until the node runs they get an error that
// says what the agent waits for. The zero value is ready to use.
type callDispatcher struct {
	waitReason atomic.Pointer[string]
	handler    atomic.Pointer[http.Handler]
}

// setWaitReason sets that error; empty for a general one.
func (c *callDispatcher) setWaitReason(why string) { c.waitReason.Store(&why) }

// setHandler lets handler answer from now on.
func (c *callDispatcher) setHandler(handler http.Handler) { c.handler.Store(&handler) }

func (c *callDispatcher) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if handler := c.handler.Load(); handler != nil {
		(*handler).ServeHTTP(w, r)
		return
	}
	why := "the agent is not running yet"
	if said := c.waitReason.Load(); said != nil && *said != "" {
		why = *said
	}
	rpc.Refuse(w, r, rpcauth.Verdict(connect.CodeUnavailable.String()), why)
}
