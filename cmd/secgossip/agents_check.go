package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// nameCheckTimeout limits the check of new agents. It is short, because an agent that is off is added anyway.
const nameCheckTimeout = 2 * time.Second

// checkAgentAddress returns an error for a typing mistake in the HOST:PORT of a new agent.
func checkAgentAddress(addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return err
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return errors.New("the port must be a number of at most 65535")
	}
	switch {
	case host == "":
		return errors.New("the host is missing")
	case strings.Trim(host, "0123456789.") == "" && net.ParseIP(host) == nil:
		return errors.New("the host is not an IP address")
	}
	return nil
}

// checkNodeNames returns an error if another node answers at the address of a new agent. Such an agent would never
// serve a call, and could replace a correct entry for that address.
func (e *env) checkNodeNames(ctx context.Context, home homedir.Home, added []homedir.Agent) error {
	ctx, cancel := context.WithTimeout(ctx, nameCheckTimeout)
	defer cancel()
	for _, err := range e.checkAgents(ctx, home, added) {
		if errors.Is(err, client.ErrOtherNode) {
			return problem.New(fmt.Errorf("%w: %s", errUsage, describeAgentError(err)),
				"nothing was changed; correct the name or the address")
		}
	}
	return nil
}
