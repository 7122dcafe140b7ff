package netprocess

import (
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/secgossip"
)

const (
	healthCheckInterval  = 5 * time.Second // time between checks for a change
	healthReportInterval = time.Minute     // maximum time between reports; a third of systemd's WatchdogSec
)

// reportHealth sends the number of live members and the current problems to the runner, until the agent stops.
func (p *process) reportHealth(l *link.Link) {
	var last *link.Health
	var lastReport time.Time
	for range pace.TickFromNow(p.ctx, healthCheckInterval) {
		if report := p.healthReport(); last == nil || report.AliveCount != last.AliveCount ||
			!slices.Equal(report.Problems, last.Problems) || time.Since(lastReport) >= healthReportInterval {
			if l.Send(report) != nil {
				return // the runner is gone, and this process is about to end
			}
			last, lastReport = report, time.Now()
		}
	}
}

func (p *process) healthReport() *link.Health {
	m := new(link.Health)
	for _, member := range p.node.Members() {
		if member.Status.IsLive() {
			m.AliveCount++
		}
	}
	for _, problem := range p.node.ListProblems() {
		if problem.Severity != secgossip.SeverityAdvice {
			m.Problems = append(m.Problems, p.options.paths.rewrite(problem.String()))
		}
	}
	m.Problems = link.TruncateNames(m.Problems)
	m.Problems = m.Problems[:min(len(m.Problems), link.MaxName)]
	return m
}
