package ports

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

func TestProgramThatListensIsNamed(t *testing.T) {
	tcp, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	own := strconv.Itoa(os.Getpid())
	for _, address := range []string{tcp.Addr().String(), udp.LocalAddr().String()} {
		if got := Listener(address); got != own {
			t.Errorf("%s is taken by process %q, want %s", address, got, own)
		}
	}
	if got := Program(tcp.Addr().String()); !strings.HasSuffix(got, ", process "+own) {
		t.Errorf("got %q, want a name and process %s", got, own)
	}
	if got, want := Parent(own), strconv.Itoa(os.Getppid()); got != want {
		t.Errorf("the parent is %q, want %s", got, want)
	}

	// The source port of a connection does not count as a listener.
	client, err := net.Dial("tcp4", tcp.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if got := Listener(client.LocalAddr().String()); got != "" {
		t.Errorf("the port of a connection is taken by process %s", got)
	}
	for _, address := range []string{"", "127.0.0.1", "localhost:1"} {
		if got := Program(address); got != "" {
			t.Errorf("%q is taken by %s", address, got)
		}
	}
}

func TestListenerIsFoundInAProcessOrItsChildren(t *testing.T) {
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	child := exec.CommandContext(t.Context(), "sleep", "600") // does not inherit the listener
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = child.Wait() })
	cases := map[int]bool{os.Getpid(): true, child.Process.Pid: false}
	if _, err := os.Stat("/proc/thread-self/children"); err == nil {
		cases[os.Getppid()] = true
	}
	for pid, want := range cases {
		if got := IsListening(strconv.Itoa(pid), listener.Addr().String()); got != want {
			t.Errorf("got %t for process %d, want %t; the listener is in process %d", got, pid, want, os.Getpid())
		}
	}
}

// The same port on another IP address does not conflict.
func TestListenerMatchesAddressAndPort(t *testing.T) {
	for _, bound := range []string{"127.0.0.1:0", "[::1]:0", "0.0.0.0:0", "[::]:0"} {
		listener, err := net.Listen("tcp", bound)
		if err != nil {
			t.Logf("not tried: %v", err) // a host without IPv6
			continue
		}
		defer listener.Close()
		at := listener.Addr().(*net.TCPAddr).AddrPort()
		for _, test := range []struct {
			host  string
			takes bool
		}{
			{at.Addr().String(), true},
			{"127.0.0.2", at.Addr().IsUnspecified()},
			{"0.0.0.0", true},
		} {
			asked := netip.AddrPortFrom(netip.MustParseAddr(test.host), at.Port()).String()
			if got := Listener(asked); (got != "") != test.takes {
				t.Errorf("while %s is taken, %s is taken by %q, want that it is %t", at, asked, got, test.takes)
			}
		}
	}
}

// A process can choose any name, so control characters must be escaped before printing.
func TestNameOfAProgramIsPrintable(t *testing.T) {
	own := strconv.Itoa(os.Getpid())
	path := "/proc/" + own + "/comm"
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	defer os.WriteFile(path, before, 0)
	if err := os.WriteFile(path, []byte("a\x1b[2J\nb"), 0); err != nil {
		t.Fatal(err)
	}
	if got, want := Process(own), fmt.Sprintf(`a\x1b[2J\nb, process %s`, own); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
