package members

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// roster is a Roster that contains only node b.
type roster struct{ Roster }

var peerB = &guard.Peer{Name: "b", VirtualAddr: guard.VirtualAddr(pki.ClusterID{}, "b")}

func (roster) Get(pki.Name) *guard.Peer                { return peerB }
func (roster) ValidPeers() []*guard.Peer               { return []*guard.Peer{peerB} }
func (roster) IsRevoked(*guard.Peer) bool              { return false }
func (roster) IsKeeper(*guard.Peer) bool               { return false }
func (roster) CheckAlive(string, net.IP, uint16) error { return nil }
func (roster) GetByAddr(at netip.Addr) *guard.Peer {
	if at == peerB.VirtualAddr.Addr() {
		return peerB
	}
	return nil
}

// newTestLogWriter returns a logWriter and the buffer that receives its warnings.
func newTestLogWriter(t *testing.T, shutOut bool) (*logWriter, *bytes.Buffer) {
	out := new(bytes.Buffer)
	d := new(Detector)
	d.ctx, d.isShutOut = t.Context(), func() bool { return shutOut }
	d.config = &Config{Self: newTestSelf("a"), Roster: roster{}}
	d.config.Logger = slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return newLogWriter(d), out
}

func TestWarningsOfMemberlistAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newTestLogWriter(t, false)
		for range 1000 {
			fmt.Fprintln(l, "[WARN] memberlist: noise")
			fmt.Fprintln(l, "[ERR] memberlist: noise")
		}
		if got := strings.Count(out.String(), "detail=noise"); got != maxWarnings {
			t.Errorf("got %d lines, want %d", got, maxWarnings)
		}
		if strings.Contains(out.String(), "skipped=") {
			t.Error("a line says that lines before it were skipped")
		}
		time.Sleep(time.Second)
		for range 2 {
			fmt.Fprintln(l, "[WARN] memberlist: noise")
		}
		if got := out.String(); strings.Count(got, "skipped=1990") != 1 || strings.Count(got, "skipped=") != 1 {
			t.Errorf("got %q, want one line that says how many were skipped", got)
		}
	})
}

// memberlist identifies members by virtual address, but operators need their names.
func TestWarningsNameNodes(t *testing.T) {
	l, out := newTestLogWriter(t, false)
	fmt.Fprintf(l, "[ERR] memberlist: Failed to send gossip to %s: timeout\n", peerB.VirtualAddr)
	if want := `detail="Failed to send gossip to node b: timeout"`; !strings.Contains(out.String(), want) {
		t.Errorf("got %q, want %s", out, want)
	}
}

func TestExpectedFailuresAreNotWarnings(t *testing.T) {
	l, out := newTestLogWriter(t, true)
	fmt.Fprintln(l, "[ERR] memberlist: nothing gets to anybody, who do not accept this node")
	l, closed := newTestLogWriter(t, false)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	l.ctx = ctx
	fmt.Fprintln(l, "[ERR] memberlist: the transport is gone")
	l, left := newTestLogWriter(t, false)
	fmt.Fprintln(l, "[WARN] memberlist: Refuting a dead message (from: a)")
	fmt.Fprintln(l, "[WARN] memberlist: "+duplicateWarnings[0])
	if out.Len()+closed.Len()+left.Len() > 0 {
		t.Errorf("got %q, %q and %q", out, closed, left)
	}
}
