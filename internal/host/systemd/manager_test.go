package systemd

import (
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// listen creates a notification socket and returns a function that reads the next datagram.
func listen(t *testing.T) (said func() string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		missing.Skipf(t, "no datagrams by Unix sockets here: %v", err)
	}
	t.Cleanup(func() { conn.Close() })
	t.Setenv(notifySocket, path)
	return func() string {
		buffer := make([]byte, 4096)
		n, err := conn.Read(buffer)
		if err != nil {
			t.Fatal(err)
		}
		return string(buffer[:n])
	}
}

func TestEachStateIsSentOnce(t *testing.T) {
	said := listen(t)
	m := Connect()
	if again := Connect(); again != nil {
		t.Error("a program that this one starts could speak for it")
	}
	m.NotifyWaiting("waiting for an address")
	m.NotifyReady("alone")
	m.SetStatus("alone") // unchanged, so not sent
	m.SetStatus("member\nREADY=0\x1b[2J")
	m.NotifyReloading()
	m.NotifyReloaded()
	m.NotifyStopping("leaving")
	for _, want := range []string{
		"READY=1\nSTATUS=waiting for an address", "READY=1\nSTATUS=alone", "STATUS=member READY=0 [2J",
		"RELOADING=1\nMONOTONIC_USEC=", "READY=1", "STOPPING=1\nSTATUS=leaving",
	} {
		if got := said(); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestNilManagerDoesNothing(t *testing.T) {
	t.Setenv(notifySocket, "")
	m := Connect()
	if m != nil {
		t.Fatal("there is none")
	}
	m.NotifyWaiting("")
	m.NotifyReady("")
	m.SetStatus("")
	m.NotifyAlive()
	m.NotifyReloading()
	m.NotifyStopping("")
}
