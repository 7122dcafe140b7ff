package main

import (
	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/internal/problem"
)

// minHostsForSecondKeeper is the smallest cluster that gets the advice to add a keeper. In a smaller cluster, a second
// keeper would put an issuing key on every host.
const minHostsForSecondKeeper = 3

// keeperAdvice advises a second keeper if the members have exactly one keeper. A failed host counts, because
// it may return.
func keeperAdvice(members []*secgossipv1.Member) []doctor.Finding {
	var keepers []string
	hosts := 0
	for _, m := range members {
		if m.GetStatus() == "left" || m.GetStatus() == "evicted" {
			continue
		}
		hosts++
		if m.GetKeeper() {
			keepers = append(keepers, m.GetName())
		}
	}
	if hosts < minHostsForSecondKeeper || len(keepers) != 1 {
		return nil
	}
	p := problem.OneKeeper.New(keepers[0])
	advice := doctor.NewFinding("", p)
	advice.Severity, advice.Kind = string(p.Severity), string(p.Kind)
	return []doctor.Finding{advice}
}
