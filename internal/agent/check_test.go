package agent

import (
	"errors"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/loopback"
)

func TestCheckReportsAProviderThatCannotRun(t *testing.T) {
	missing := loopback.Settings("retry-join=exec:/no/such/program")
	if _, err := Check(newHome(t), missing, nil); !errors.Is(err, ErrSetup) || !strings.Contains(err.Error(), "provider") {
		t.Errorf("got %v, want %v with the provider", err, ErrSetup)
	}
}
