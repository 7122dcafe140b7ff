package netprocess

import (
	"errors"
	"net/http"
	"os/user"
	"strconv"
	"syscall"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/rpcauth"
)

// listenHostSocket opens the Unix socket through which local commands call the agent. Call it while the process may
// still write to the socket's folder. A failure is only logged, because the node works without the socket.
func (a *agent) listenHostSocket() {
	const key = "socket"
	gid, err := groupID(a.settings.LocalGroup)
	if err != nil {
		a.logger.Warn("local-group has no access to this agent", "error", err)
		isMissing := func() bool { return !a.runner.isGroupAdmitted.Load() }
		a.problems.SetWhile(isMissing, key, problem.LocalGroupMissing.New(err))
	}
	a.hostPort.Listener, err = rpc.ListenHost(a.stateDir.Socket(), gid)
	if gid >= 0 && errors.Is(err, syscall.EPERM) { // an ordinary user can give a file only to its own groups
		a.logger.Warn("local-group has no access to this agent", "error", err)
		a.problems.Set(key, problem.NotInLocalGroup.New())
		a.hostPort.Listener, err = rpc.ListenHost(a.stateDir.Socket(), -1)
	}
	if err != nil {
		a.logger.Warn("commands on this host need a client: the socket for them cannot be opened", "error", err)
	}
}

// groupID returns the ID of a group that is given by name or number. It returns -1 for an empty name.
func groupID(name string) (int, error) {
	if name == "" {
		return -1, nil
	}
	group, err := user.LookupGroup(name)
	if unknown := user.UnknownGroupError(""); errors.As(err, &unknown) {
		if gid, wrong := strconv.ParseUint(name, 10, 31); wrong == nil {
			return int(gid), nil
		}
	}
	if err != nil {
		return -1, err
	}
	return strconv.Atoi(group.Gid)
}

// serveHostSocket serves RPC calls on the local Unix socket, if it is open.
func (a *agent) serveHostSocket() {
	if a.hostPort.Listener == nil {
		return
	}
	server := rpc.NewServer(rpc.NewHostSocketHandler(&a.dispatcher, func(r *http.Request) {
		a.logCallDecision(rpcauth.AuditRecord{Verdict: rpcauth.Allowed, What: r.URL.Path, Source: r.RemoteAddr})
	}))
	a.hostPort.serve(a, server, "host socket stopped")
}
