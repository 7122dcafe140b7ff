package rpc

import (
	"log/slog"
	"net/http"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
)

// A WebSocket would carry calls past the gate and the limits, which see only the handshake.
func TestWebSocketUpgradeIsRefused(t *testing.T) {
	withoutGate := newAgent()
	withoutGate.serve(t, Handler(fakeAgent{}, slog.Default()))

	server := connect.NewServer()
	secgossipv1connect.RegisterAgentServiceHandler(server, fakeAgent{})
	mux := http.NewServeMux()
	connecthttp.Mount(mux, server, connecthttp.WithWebSocket())
	control := newAgent()
	control.serve(t, mux)

	for name, test := range map[string]struct {
		agent  *agent
		status int
	}{
		"agent":                  {startAgent(t), http.StatusBadRequest},
		"handler without a gate": {withoutGate, http.StatusBadRequest},
		"control":                {control, http.StatusSwitchingProtocols},
	} {
		if status := test.agent.requestWebSocket(t); status != test.status {
			t.Errorf("%s: got the status %d, expected %d", name, status, test.status)
		}
	}
}

// requestWebSocket sends the handshake of RFC 6455 as a client with all grants, and returns the status of the response.
func (a *agent) requestWebSocket(t *testing.T) int {
	t.Helper()
	config, token := a.credentials(t, "ops", "admin")
	transport := &http.Transport{TLSClientConfig: config}
	defer transport.CloseIdleConnections()
	url := "https://" + a.addr + secgossipv1connect.AgentServiceStreamEventsProcedure
	request := must(http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil))
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Connection", "Upgrade")
	request.Header.Set("Upgrade", "websocket")
	request.Header.Set("Sec-WebSocket-Version", "13")
	request.Header.Set("Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==")
	request.Header.Set("Sec-WebSocket-Protocol", "connectrpc.1+proto")
	response, err := transport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode
}
