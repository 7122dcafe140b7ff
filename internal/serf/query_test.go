package serf

import (
	"fmt"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/rpcauth"
)

func TestLongTagFilterIsRefusedWithItsLimit(t *testing.T) {
	query := Query{Name: "uptime", FilterTags: map[string]string{"role": strings.Repeat("x", rpcauth.MaxTagExpr+1)}}
	err := Agent{}.Query(t.Context(), query, nil, nil)
	if want := fmt.Sprint("too long; the limit is ", rpcauth.MaxTagExpr); err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
