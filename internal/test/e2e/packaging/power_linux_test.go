package packaging

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	powerCutCount = 10
	// maxCutDelay limits the random time for which all commands run before a power cut.
	maxCutDelay = 5 * time.Second
)

// The jobs of testdata/guest that write to the ledger.
const handlerJob, actionJob, valueJob = "handler", "action", "value"

// A workload is a kind of command that runs again and again until the power fails.
type workload interface {
	// send runs the command once, and records its claims. It returns an error unless the command succeeded.
	send() error
	// check compares all claims with the ledger and with the agent, which has just returned.
	check()
}

// cutPowerRepeatedly cuts the guest's power during events, values and rotations, and checks their claims each time.
//
// At first the guest is alone, so that no host can replace its lost state. A second host then joins, which sends
// events again after each boot.
func (g guestFleet) cutPowerRepeatedly() {
	g.startLedger()
	workloads := []workload{
		&eventLoad{guestFleet: g, job: handlerJob}, &eventLoad{guestFleet: g, job: actionJob},
		&valueLoad{guestFleet: g}, &rotationLoad{guestFleet: g},
	}
	for number := 1; number <= powerCutCount; number++ {
		if number == powerCutCount/2+1 {
			g.laptop.Write("root/site/hosts", guestLine+"web-2 "+debLogin+" all\n", 0o644)
			g.run(0, "secgossip invite web-2 --from site/hosts --install bin/packages", "web-2: joined")
		}
		g.cutPowerDuring(workloads)
		g.awaitAgent()
		for _, w := range workloads {
			w.check()
		}
		g.t.Logf("after power cut %d, the ledger has %d lines", number, len(g.readLedger()))
	}

	// The action writes its file before the ledger, so each missing payload is a write that the guest has lost.
	kept := g.runAsRoot("tr -d '\\0' </var/log/unflushed") + "\n"
	started := g.readLedger().listPayloads("start", actionJob)
	lost := slices.DeleteFunc(slices.Clone(started), func(p string) bool { return strings.Contains(kept, p+"\n") })
	g.t.Logf("the guest has lost %d of the action's %d unflushed writes", len(lost), len(started))
	if len(lost) == 0 {
		g.t.Error("the guest has kept all unflushed writes, expected the power cuts to lose some")
	}
}

// cutPowerDuring runs the workloads side by side, cuts the power at a random moment after each has succeeded, and boots
// the guest again. The interrupted commands continue during the boot.
func (g guestFleet) cutPowerDuring(workloads []workload) {
	var senders sync.WaitGroup
	defer senders.Wait()
	ctx, stopSending := context.WithCancel(g.t.Context())
	defer stopSending()
	successes := make([]atomic.Int32, len(workloads))
	for i, w := range workloads {
		senders.Go(func() {
			for ctx.Err() == nil {
				if err := w.send(); err == nil {
					successes[i].Add(1)
				} else if ctx.Err() == nil {
					g.t.Logf("before the power cut: %v", err)
				}
			}
		})
	}
	g.await(func() error {
		for i, w := range workloads {
			// Every second event and value waits for its job.
			if count := successes[i].Load(); count < 2 {
				return fmt.Errorf("%T has %d successes, expected 2", w, count)
			}
		}
		return nil
	})
	time.Sleep(rand.N(maxCutDelay))
	stopSending()
	g.guest.CutPower()
	g.guest.Boot()
}
