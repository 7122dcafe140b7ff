package rpc

import (
	"net"
	"os"
	"strconv"
	"testing"
)

// Threat L01: in a user namespace, the agent's user may have the ID that Linux reports for all unmapped users.
func TestUnmappedPeerIsNotTheAgentsUser(t *testing.T) {
	socket, err := net.Listen("unix", "") // Linux chooses an abstract name
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	own := os.Geteuid()
	for mapping, want := range map[string]peerUser{
		"         0          0 4294967295\n": peerUser(own),
		"         0     100000      65536\n": unknownUser,
	} {
		files := map[string]string{"/proc/self/uid_map": mapping, "/proc/sys/kernel/overflowuid": strconv.Itoa(own) + "\n"}
		readFile := func(path string) ([]byte, error) { return []byte(files[path]), nil }
		caller, err := net.Dial("unix", socket.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer caller.Close()
		conn, err := peerUserListener{socket, findOverflowUID(readFile)}.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if got := conn.LocalAddr(); got != want {
			t.Errorf("with the mapping %q, the caller is %q, want %q", mapping, got, want)
		}
	}
}
