//go:build !linux

package agent

import (
	"net"
	"os"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/logs"
	"github.com/secgossip/secgossip/internal/agent/netprocess"
	"github.com/secgossip/secgossip/internal/agent/runner"
)

// networkMain does nothing, because an agent is a single process on this platform.
func networkMain() {}

// spawn runs the code of the network process in a goroutine of this process.
func spawn(_, _ *os.File, log logs.Log) (*runner.Network, error) {
	parentEnd, childEnd := net.Pipe()
	exited := make(chan struct{})
	go func() {
		l := link.New(childEnd, link.Network)
		netprocess.RunProcess(l, log, func() {})
		_ = l.Close() // the link has ended even if Close fails
		close(exited)
	}()
	return &runner.Network{Pipe: parentEnd, Wait: func() { <-exited }, Kill: func() { childEnd.Close() }}, nil
}
