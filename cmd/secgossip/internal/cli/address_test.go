package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// The flag overrides the home, and the home overrides SERF_RPC_ADDR. An ignored variable causes a warning.
func TestAgentAddressComesFromFlagThenHomeThenVariable(t *testing.T) {
	for _, test := range []struct {
		flag, client, settings, serf string
		want                         string
		warned                       bool
	}{
		{want: DefaultRPC},
		{client: DefaultRPC, serf: "192.0.2.1:7373", want: "192.0.2.1:7373"},
		{serf: "192.0.2.1", want: ""},
		{client: "192.0.2.2:7373\x1a", want: ""},
		{client: "192.0.2.2:rpc", want: ""},
		{client: "192.0.2.2:7373", serf: "192.0.2.1:7373", want: "192.0.2.2:7373", warned: true},
		{client: "192.0.2.2:7373", serf: "192.0.2.2:7373", want: "192.0.2.2:7373"},
		{client: DefaultRPC, settings: "0.0.0.0:7400", serf: "192.0.2.1:7373", want: "127.0.0.1:7400", warned: true},
		{client: DefaultRPC, settings: "'[::]'", want: "127.0.0.1:7373"},
		{client: DefaultRPC, settings: ":7400", want: "127.0.0.1:7400"},
		{client: "192.0.2.2:7373", settings: "0.0.0.0:7400", want: "192.0.2.2:7373"},
		{flag: "192.0.2.3:1", client: "192.0.2.2:7373", settings: "0.0.0.0:7400", serf: "192.0.2.1:7373", want: "192.0.2.3:1"},
	} {
		t.Setenv(SerfAddrVariable, test.serf)
		at := homedir.Home(t.TempDir())
		if test.settings != "" {
			if err := os.WriteFile(filepath.Join(string(at), "config.yaml"), []byte("rpc-addr: "+test.settings), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var stderr bytes.Buffer
		e := &Env{Stderr: &stderr, RPCAddr: test.flag}
		got, from, err := e.AgentAddress(at, e.RPCAddr, test.client)
		if got != test.want || (err == nil) != (test.want != "") || (from == SerfAddrVariable) != (got != "" && got == test.serf && test.client != got) {
			t.Errorf("%+v: got %q from %q, %v", test, got, from, err)
		}
		if warned := strings.Contains(stderr.String(), "SERF_RPC_ADDR="+test.serf+" is ignored"); warned != test.warned {
			t.Errorf("%+v: warned %q", test, &stderr)
		}
	}
}

func TestLocalAddressesAreRecognized(t *testing.T) {
	for addr, want := range map[string]bool{
		"127.0.0.1:4000": true, "0.0.0.0:7373": true, "[::]:7373": true,
		"192.0.2.1:7373": false, "localhost:7373": false, "": false,
	} {
		if got := IsLocalAddress(addr); got != want {
			t.Errorf("%q: got %v", addr, got)
		}
	}
}
