package secgossip

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/epochs"
)

// setRotateEvery sets the rotation interval of a host, and returns a log for it.
func (h *host) setRotateEvery(every time.Duration) *logBuffer {
	log := new(logBuffer)
	h.settings = func(c *Config) {
		c.RotateEvery = every
		c.Logger = slog.New(slog.NewTextHandler(log, nil))
	}
	return log
}

func TestEpochsAreRotatedByAge(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b", pki.RoleKeeper), c.host("d")
		logs := []*logBuffer{a.setRotateEvery(10 * time.Minute), b.setRotateEvery(10 * time.Minute), d.setRotateEvery(10 * time.Minute)}
		a.start()
		b.start().join(a)
		d.start().join(a)
		time.Sleep(35 * time.Minute)
		for _, h := range []*host{a, b, d} {
			if got := h.epochs(); got != "4*" {
				t.Errorf("after 35 minutes %s holds %q, want %q", h.name, got, "4*")
			}
		}
		if len(lines(logs[0], "epoch rotated")) != 3 || len(lines(logs[1], "epoch rotated")) != 0 {
			t.Errorf("a rotated %d times and b %d times, want the keeper with the lowest name alone",
				len(lines(logs[0], "epoch rotated")), len(lines(logs[1], "epoch rotated")))
		}
		a.crash() // the next keeper takes over
		time.Sleep(11 * time.Minute)
		if got := primaryEpochs(b, d); len(got) != 1 || !strings.HasPrefix(got[0], "5 ") {
			t.Errorf("ten minutes after a is gone they use %q, want epoch 5", got)
		}
		a.start().join(d)
		c.settle()
		c.wantConverged(a, b, d)
	})
}

// The keeper crashes after all nodes have installed the new epoch, but before any node uses it. The next
// keeper resumes the rotation when it detects the failure, or the same keeper does after its restart. Neither
// waits for the full timeout.
func TestRotationThatWasCutShortIsResumed(t *testing.T) {
	skipIfShort(t)
	for _, another := range []bool{true, false} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, d := c.host("a"), c.host("d")
			b := c.host("b")
			if another {
				b = c.host("c", pki.RoleKeeper)
			}
			a.start()
			b.start().join(a)
			d.start().join(a)
			c.settle()
			install, err := a.node.rotator.BeginRotation("operator")
			if err != nil {
				t.Fatal(err)
			}
			a.node.rotator.Distribute(t.Context(), install, nil)
			a.crash()
			if got := d.epochs(); got != "1* 2" {
				t.Fatalf("d holds %q, want %q", got, "1* 2")
			}
			time.Sleep(epochs.UnfinishedAfter / 2)
			if !another {
				a.start().join(d)
				time.Sleep(epochs.UnfinishedAfter / 4)
			}
			if got := primaryEpochs(b, d); len(got) != 1 || !strings.HasPrefix(got[0], "2 ") {
				t.Errorf("another keeper %t: they use %q, want epoch 2", another, got)
			}
			if another {
				a.start().join(d)
			}
			c.settle()
			c.wantConverged(a, b, d)
			if got := d.epochs(); got != "2*" {
				t.Errorf("another keeper %t: d holds %q, want %q", another, got, "2*")
			}
		})
	}
}

// The old epoch stays while a live member cannot save the new epoch. It is removed automatically after that
// member follows.
func TestOldEpochIsRemovedOnceTheLastMemberFollows(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		if err := os.Rename(d.state, d.state+".gone"); err != nil {
			t.Fatal(err)
		}
		c.rotate(a)
		time.Sleep(5 * time.Minute)
		if got := a.epochs() + ", " + b.epochs(); got != "1 2*, 1 2*" {
			t.Errorf("while d needs epoch 1 a and b hold %s", got)
		}
		if err := os.Rename(d.state+".gone", d.state); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		for _, h := range []*host{a, b, d} {
			if got := h.epochs(); got != "2*" {
				t.Errorf("afterwards %s holds %q, want %q", h.name, got, "2*")
			}
		}
	})
}

// Without a live keeper the cluster keeps working, and logs a warning once an hour while a rotation is due.
func TestClusterWithoutAKeeperWorksAndWarns(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		log := d.setRotateEvery(10 * time.Minute)
		a.start()
		b.start().join(a)
		d.start().join(a)
		c.settle()
		a.crash()
		time.Sleep(9 * time.Minute)
		if got := len(lines(log, "no live keeper")); got != 0 {
			t.Errorf("%d warnings before the epoch's time is over", got)
		}
		time.Sleep(time.Hour + 10*time.Minute)
		if got := len(lines(log, "no live keeper")); got != 2 {
			t.Errorf("%d warnings in an hour and ten minutes, want 2", got)
		}
		if err := c.client("memo", "event:*").fire(b, "deploy", ""); err != nil {
			t.Fatal(err)
		}
		c.settle()
		if got := len(d.observations.names()); got != 1 {
			t.Errorf("d received %d events, want 1", got)
		}
	})
}

func TestEpochsHaveAShortestLife(t *testing.T) {
	_, err := New(Config{RotateEvery: MinRotateEvery - 1})
	if err == nil || !strings.Contains(err.Error(), fmt.Sprint(MinRotateEvery)) {
		t.Errorf("got %v, want the shortest life of an epoch", err)
	}
}
