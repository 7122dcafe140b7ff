package netprocess

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/secgossip/secgossip/rpcauth"
)

func TestStartingAgentReportsNoClientAsUnauthenticated(t *testing.T) {
	var dispatcher callDispatcher
	for _, want := range []int{http.StatusServiceUnavailable, http.StatusUnauthorized} {
		answer, call := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil)
		call.Header.Set("Content-Type", "application/json")
		dispatcher.refuseCall(answer, call, rpcauth.Unauthenticated, "")
		if answer.Code != want {
			t.Errorf("got status %d, want %d", answer.Code, want)
		}
		dispatcher.setHandler(http.NotFoundHandler())
	}
}
