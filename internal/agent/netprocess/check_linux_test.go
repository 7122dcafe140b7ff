package netprocess

import (
	"net"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/loopback"
)

func TestCheckNamesAddressesThatAnAgentCannotOpen(t *testing.T) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	addr := free.Addr().String()
	check(t, free.Close())
	at := newHome(t)
	for what, test := range map[string]struct {
		metrics string
		want    string // prefix of the error and its hint; empty for no error
	}{
		"all free":          {"127.0.0.1:0", ""},
		"a socket":          {"unix:" + t.TempDir() + "/figures", ""},
		"no folder":         {"unix:/no/such/folder/figures", "metrics-addr: stat /no/such/folder"},
		"not on this host":  {"192.0.2.1:7374", "metrics-addr: address 192.0.2.1 is not on this host now"},
		"named by two keys": {addr, "address " + addr + " is already in use; two settings name this port"},
	} {
		chosen := loopback.Settings("rpc-addr="+addr, "metrics-addr="+test.metrics)
		got := ""
		if err := CheckAddresses(at, chosen); err != nil {
			got = err.Error()
			if with, ok := err.(interface{ Unwrap() []error }); ok {
				if hint, ok := with.Unwrap()[0].(interface{ Hint() string }); ok {
					got += "; " + hint.Hint()
				}
			}
		}
		if !strings.HasPrefix(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", what, got, test.want)
		}
	}
	// CheckAddresses must have closed its sockets.
	again, err := net.Listen("tcp", addr)
	check(t, err)
	check(t, again.Close())
}
