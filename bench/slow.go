package main

import (
	"context"
	"sync"
	"syscall"
	"time"
)

// A slow host runs for slowHostTurn after each slowHostPause, like a virtual machine that has used up its processor
// credit.
const (
	slowHostPause = 3 * time.Second
	slowHostTurn  = 30 * time.Millisecond
)

// slowDown stops and continues processes until the caller calls restore.
func slowDown(ctx context.Context, pids []int) (restore func()) {
	ctx, cancel := context.WithCancel(ctx)
	hold := func(signal syscall.Signal, length time.Duration) {
		for _, pid := range pids {
			_ = syscall.Kill(pid, signal) // the measurements report an agent that has ended
		}
		_ = wait(ctx, length)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			hold(syscall.SIGSTOP, slowHostPause)
			hold(syscall.SIGCONT, slowHostTurn)
		}
	})
	return func() { cancel(); running.Wait() }
}

// otherHosts is a cluster without its last host, which is too slow to accept a new client in time.
type otherHosts struct{ system }

func (o otherHosts) size() int { return o.system.size() - 1 }
