package runner

import (
	"fmt"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/link"
)

// `systemctl status` shows the state of the agent in one line. The service manager listens to
// the runner, which learns from the network process who is in the cluster.

// handleHealth handles a report of the network process. That one has come shows the service
// manager that both processes are alive.
func (r *Runner) handleHealth(m *link.Health) {
	r.health.Store(m)
	r.manager.Status(r.statusLine())
	r.manager.Alive()
}

// statusLine returns that line: whether this host is in the cluster, and what is wrong.
func (r *Runner) statusLine() string {
	return formatStatusLine(string(r.public.Trust.ClusterName()), r.health.Load(), r.handlers.Stats())
}

func formatStatusLine(cluster string, health *link.Health, handlers []handler.Stats) string {
	var text string
	switch {
	case health == nil:
		return fmt.Sprintf("joining '%s'", cluster)
	case health.Alive > 1:
		text = fmt.Sprintf("member of '%s', %d alive", cluster, health.Alive)
	default:
		text = fmt.Sprintf("alone in '%s'", cluster)
	}
	switch len(handlers) {
	case 0:
		text += ", no handlers"
	case 1:
		text += ", 1 handler"
	default:
		text += fmt.Sprintf(", %d handlers", len(handlers))
	}
	degraded := 0
	for _, h := range handlers {
		if h.Degraded != "" {
			degraded++
		}
	}
	if degraded > 0 {
		text += fmt.Sprintf(" (%d degraded)", degraded)
	}
	if len(health.Problems) > 0 {
		text += "; to mend: " + health.Problems[0]
	}
	if more := len(health.Problems) - 1; more > 0 {
		text += fmt.Sprintf(" (and %d more: secgossip status)", more)
	}
	return text
}

// reportWait tells the service manager what the agent waits for at its start. An address
// in use is waited for only briefly, and then the start fails: until then systemd sees it
// as starting.
func (r *Runner) reportWait(m *link.WaitNotice) {
	text := fmt.Sprintf("not in '%s' yet: waiting for the address %s (%s)", r.public.Trust.ClusterName(), m.Address, m.Setting)
	switch {
	case m.Setting == link.Certificate:
		r.manager.Waiting(fmt.Sprintf("not in '%s' yet: the certificate of this node has expired, waiting for a keeper to renew it", r.public.Trust.ClusterName()))
	case m.IsOver:
		r.manager.Status(r.statusLine())
	case m.IsInUse:
		r.manager.Status(text)
	default:
		r.manager.Waiting(text)
	}
}

// lastStatus is what the service manager shows after the end of the agent.
func lastStatus(err error) string {
	if err != nil {
		return err.Error()
	}
	return "stopped"
}
