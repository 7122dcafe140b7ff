package secgossip

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestCutOffHostConfirmsNoEviction(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.restoreKeeperLate()
		c.separate(d, a, b)
		if result := a.revoke(VerbEvict, "b"); slices.Contains(result.Confirmed, "d") {
			t.Errorf("%q have confirmed, but d has %d revocations", result.Confirmed, len(d.node.Revocations()))
		}
	})
}

func TestHostThatKeepsTheOldEpochIsNamed(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		result := must(a.node.Rotate(t.Context(), func(p Progress) {
			if p.Node == "d" && p.Step == StepUsing {
				c.separate(d, a, b)
			}
		}))(t)
		if d.epochs() != "2*" && !slices.Contains(result.Missing, "d") {
			t.Errorf("the rotation reports %+v, but d holds %s", result, d.epochs())
		}
	})
}

func TestCompleteRotationCausesNoAlarmOnAnyHost(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		f := startFarCluster(c, 20)
		time.Sleep(2 * time.Minute)
		if result := c.rotate(f.all[0]); !result.Removed || len(result.Missing) > 0 {
			t.Fatalf("the rotation reports %+v", result)
		}
		alarmed, last, example := map[string]bool{}, 0, ""
		for second := 1; second <= 30; second++ {
			time.Sleep(time.Second)
			for _, h := range f.all {
				if n := h.node.Figures().Behind; n > 0 {
					t.Fatalf("%s counts %d hosts as behind after %d s, want none", h.name, n, second)
				}
				for _, text := range h.problemTexts() {
					if strings.Contains(text, "not known to use epoch") {
						alarmed[h.name], last, example = true, second, text
					}
				}
			}
		}
		if len(alarmed) > 0 {
			t.Errorf("%d of %d hosts raise an alarm, the last after %d s: %s", len(alarmed), len(f.all), last, example)
		}
	})
}

// A member reports an epoch that the keeper cannot adopt, and is then cut off.
func TestForeignNumberConfirmsNoStep(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		state := wire.Ack{LowestEpoch: 9, HighestEpoch: 9, PrimaryEpoch: 9}
		if err := d.node.transport.Send(d.node.roster.Get("a"), wire.PacketState, state.Append(nil)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		c.separate(d, a, b)
		if result := c.rotate(a); !slices.Equal(result.Missing, []string{"d"}) {
			t.Errorf("the rotation reports %+v, want d as missing", result)
		}
	})
}

func TestRotationWithAContestedNumberBeginsAgain(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, _ := c.startWithSecondKeeper()
		rival, using := c.announce(k, 2, time.Now().Add(time.Hour)), 0
		result := must(a.node.Rotate(t.Context(), func(p Progress) {
			if learn(a, rival.install); p.Node == "d" && p.Step == StepUsing {
				using++
			}
		}))(t)
		if result.Epoch != 3 || !result.Removed || using != 1 {
			t.Errorf("got %+v and %d reports for d, want epoch 3 and one report", result, using)
		}
	})
}

func TestRotationEndsAfterLostReportsAndAFailedDial(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		f := startFarCluster(c, 2)
		a, b := f.all[0], f.all[1]
		result := must(a.node.Rotate(t.Context(), func(p Progress) {
			if p.Node == a.name && p.Step == StepRemoved {
				time.AfterFunc(farTrip/3, func() { c.net.SetLossRate(1) })
				time.AfterFunc(900*time.Millisecond, func() {
					c.net.SetLossRate(0)
					a.node.transport.RecordDialFailure(b.identity.Name)
				})
			}
		}))(t)
		if took := time.Since(b.node.rotator.UsedSince()); !result.Removed || took > 3*time.Second {
			t.Errorf("got %+v after %v, want a complete rotation within 3s", result, took)
		}
	})
}
