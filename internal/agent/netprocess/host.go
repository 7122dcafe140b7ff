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
func (p *process) listenHostSocket() {
	const key = "socket"
	gid, err := groupID(p.settings.LocalGroup)
	if err != nil {
		p.logger.Warn("local-group has no access to this agent", "error", err)
		isMissing := func() bool { return !p.runner.isGroupAdmitted.Load() }
		p.problems.SetWhile(isMissing, key, problem.LocalGroupMissing.New(err))
	}
	p.hostPort.Listener, err = rpc.ListenHost(p.stateDir.Socket(), gid)
	if gid >= 0 && errors.Is(err, syscall.EPERM) { // an ordinary user can give a file only to its own groups
		p.logger.Warn("local-group has no access to this agent", "error", err)
		p.problems.Set(key, problem.NotInLocalGroup.New())
		p.hostPort.Listener, err = rpc.ListenHost(p.stateDir.Socket(), -1)
	}
	if err != nil {
		p.logger.Warn("cannot open the local socket, so commands on this host need a client", "error", err)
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
func (p *process) serveHostSocket() {
	if p.hostPort.Listener == nil {
		return
	}
	server := rpc.NewServer(rpc.NewHostSocketHandler(&p.dispatcher, func(r *http.Request) {
		p.logCallDecision(rpcauth.AuditRecord{Verdict: rpcauth.Allowed, What: r.URL.Path, Source: r.RemoteAddr}, "")
	}))
	p.hostPort.serve(p, server, "host socket stopped")
}
