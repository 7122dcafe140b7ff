package watchcmd

import (
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/internal/problem"
)

func TestProbesReplaceOnlyThePortWarningsOfTheCalledAgent(t *testing.T) {
	for _, code := range []string{problem.TCPBlocked.Code, problem.UDPBlocked.Code} {
		if !isOwnPortWarning(doctor.Finding{Code: code}) {
			t.Errorf("%s of the called agent is shown, want only the result of the probes", code)
		}
		if isOwnPortWarning(doctor.Finding{Code: code, Nodes: []string{"web-2"}}) {
			t.Errorf("%s of another host is dropped, want a finding", code)
		}
	}
}
