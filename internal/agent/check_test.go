package agent

import (
	"errors"
	"strings"
	"testing"
)

func TestCheckReportsAProviderThatCannotRun(t *testing.T) {
	missing := loopbackSettings("retry-join=exec:/no/such/program")
	if err := Check(newHome(t), missing, nil); !errors.Is(err, ErrSetup) || !strings.Contains(err.Error(), "provider") {
		t.Errorf("got %v, want %v with the provider", err, ErrSetup)
	}
}
