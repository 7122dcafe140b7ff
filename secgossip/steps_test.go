package secgossip

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/epochs"
)

func ignoreProgress(Progress) {}

func TestStepsByHandMakeARotation(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		holds := func(want string) {
			t.Helper()
			for _, h := range []*host{a, b, d} {
				if got := h.epochs(); got != want {
					t.Errorf("%s holds %q, want %q", h.name, got, want)
				}
			}
		}
		done, err := a.node.Install(t.Context(), ignoreProgress)
		if err != nil || done.Epoch != 2 || done.Using != 3 || len(done.Missing) > 0 {
			t.Errorf("install: %+v, %v", done, err)
		}
		holds("1* 2")
		// The keeper must not continue a manual rotation before the next rotation is due.
		time.Sleep(30 * time.Minute)
		holds("1* 2")
		if done, err := a.node.Use(t.Context(), 0, ignoreProgress); err != nil || done.Epoch != 2 || done.Previous != 1 || done.Using != 3 {
			t.Errorf("use: %+v, %v", done, err)
		}
		time.Sleep(20 * time.Minute)
		holds("1 2*")
		if done, err := a.node.Remove(t.Context(), 1, ignoreProgress); err != nil || !done.Removed || done.Using != 3 {
			t.Errorf("remove: %+v, %v", done, err)
		}
		holds("2*")
	})
}

// A keeper repeatedly checks which members still need an old epoch. That must not make an operator's call
// fail with ErrRotating.
func TestBackgroundWorkOfAKeeperDoesNotBlockTheOperator(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, d := c.startThree()
		if err := os.Rename(d.state, d.state+".gone"); err != nil {
			t.Fatal(err)
		}
		c.rotate(a)
		time.Sleep(epochs.UnfinishedAfter)
		c.net.SetDelay(200*time.Millisecond, 200*time.Millisecond) // makes each check take a while
		for range 60 {
			if _, err := a.node.Use(t.Context(), 1, ignoreProgress); !errors.Is(err, ErrStep) {
				t.Errorf("got %v, want ErrStep", err)
			}
			time.Sleep(time.Second)
		}
		if err := os.Rename(d.state+".gone", d.state); err != nil {
			t.Fatal(err)
		}
	})
}

// A manually installed epoch that is never activated is used at the next scheduled rotation. It is then due
// for rotation itself, so another epoch follows at once.
func TestForgottenInstallIsUsedAtTheNextRotation(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, d := c.startThree()
		if _, err := a.node.Install(t.Context(), ignoreProgress); err != nil {
			t.Fatal(err)
		}
		time.Sleep(DefaultRotateEvery + time.Minute)
		if got := d.epochs(); got != "3*" {
			t.Errorf("d holds %q, want %q", got, "3*")
		}
	})
}

func TestStepsThatAnEpochCannotTakeAreRefused(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		ctx := t.Context()
		use := func(n uint64) func() (Rotation, error) {
			return func() (Rotation, error) { return a.node.Use(ctx, n, ignoreProgress) }
		}
		remove := func(n uint64) func() (Rotation, error) {
			return func() (Rotation, error) { return a.node.Remove(ctx, n, ignoreProgress) }
		}
		for claim, step := range map[string]func() (Rotation, error){
			"use what is in use":      use(1),
			"use the highest":         use(0),
			"use what is not there":   use(7),
			"remove the one in use":   remove(1),
			"remove what is not":      remove(7),
			"remove what is no epoch": remove(0),
		} {
			if _, err := step(); !errors.Is(err, ErrStep) {
				t.Errorf("%s: got %v, want ErrStep", claim, err)
			}
		}
		for _, step := range []func(context.Context, func(Progress)) (Rotation, error){b.node.Install, b.node.Rotate} {
			if _, err := step(ctx, ignoreProgress); !errors.Is(err, ErrNotKeeper) {
				t.Errorf("no keeper: got %v, want ErrNotKeeper", err)
			}
		}
		if got := a.epochs(); got != "1*" {
			t.Errorf("a holds %q, want %q", got, "1*")
		}
		// d cannot save the next epoch, so it needs the old one.
		if err := os.Rename(d.state, d.state+".gone"); err != nil {
			t.Fatal(err)
		}
		c.rotate(a)
		if _, err := a.node.Remove(ctx, 1, ignoreProgress); !errors.Is(err, ErrStep) || !strings.Contains(err.Error(), "needed by d") {
			t.Errorf("got %v, want that d needs it", err)
		}
		if got := a.epochs(); got != "1 2*" {
			t.Errorf("a holds %q, want %q", got, "1 2*")
		}
		if err := os.Rename(d.state+".gone", d.state); err != nil {
			t.Fatal(err)
		}
	})
}

func TestRehearsalPredictsTheNumberOfTheNextRotation(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		expectEpoch := func(when string, want uint64) {
			t.Helper()
			predicted := must(a.node.Rehearse(t.Context()))(t).Epoch
			if got := c.rotate(a).Epoch; predicted != want || got != want {
				t.Errorf("%s: predicted epoch %d and got epoch %d, want %d", when, predicted, got, want)
			}
		}
		expectEpoch("at first", 2)
		must(a.node.Install(t.Context(), nil))(t)
		expectEpoch("with an unused epoch", 3)
		learn(a, c.announce(a, 7, time.Now()).install)
		expectEpoch("with an announced epoch whose secret is missing", 8)
	})
}
