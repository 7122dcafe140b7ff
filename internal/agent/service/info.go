package service

import (
	"context"
	"fmt"
	"maps"
	"runtime"
	"strings"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
)

// GetInfo returns the agent's statistics, grouped into sections as in `serf info`.
func (s *service) GetInfo(context.Context, *secgossipv1.GetInfoRequest) (*secgossipv1.GetInfoResponse, error) {
	sections := map[string]map[string]string{
		"runtime": {
			"os":         runtime.GOOS,
			"arch":       runtime.GOARCH,
			"version":    runtime.Version(),
			"max_procs":  fmt.Sprint(runtime.GOMAXPROCS(0)),
			"goroutines": fmt.Sprint(runtime.NumGoroutine()),
			"cpu_count":  fmt.Sprint(runtime.NumCPU()),
		},
		"tags":        s.Node.Tags(),
		"sandbox":     {},
		"confinement": {},
		"rpc":         {},
		"providers":   s.Providers(),
	}
	for name, count := range s.Counters() {
		sections["rpc"][name] = fmt.Sprint(count)
	}
	for _, layer := range s.Layers {
		sections["confinement"][layer.Name] = fmt.Sprintf("enforced: %t (%s)", layer.Enforced, layer.Detail)
	}
	// The status comes first, so that the node's problems are current. After an error, it is the previous status.
	status, _ := s.Runner.Status()
	maps.Copy(sections, s.Node.Info())
	sections["event_handlers"] = describeHandlers(status.Handlers)
	sections["agent"]["rpc_addr"] = s.RPCAddr
	sections["gossip"]["events_coalesced"] = fmt.Sprint(s.CoalescedCount())
	out := &secgossipv1.GetInfoResponse{Sections: make(map[string]*secgossipv1.InfoSection)}
	for _, h := range status.Handlers {
		for _, layer := range h.GetLayers() {
			sections["sandbox"][fmt.Sprintf("%d %s", h.GetNumber(), layer.GetName())] = fmt.Sprintf("enforced: %t (%s)", layer.GetEnforced(), layer.GetDetail())
			if !layer.GetEnforced() {
				out.MissingLayers = append(out.MissingLayers, layer)
			}
		}
	}
	for name, values := range sections {
		out.Sections[name] = &secgossipv1.InfoSection{Values: values}
	}
	return out, nil
}

// describeHandlers returns the section event_handlers.
func describeHandlers(handlers []*secgossipv1.Handler) map[string]string {
	section := make(map[string]string)
	for _, h := range handlers {
		// Only the grant monitor may show a command line.
		spec := strings.Join(h.GetFilters(), ",") + "=" + handler.HideCommandLine(h.GetProgram())
		key := fmt.Sprintf("%d %s", h.GetNumber(), spec)
		section[key] = fmt.Sprintf("%d runs, %d failures, %d waiting, %d dropped%s",
			h.GetRuns(), h.GetFailures(), h.GetWaiting(), h.GetDropped(), degradedText(h))
	}
	return section
}

// degradedText returns the suffix for the info line of a degraded handler, or "" for a healthy handler.
func degradedText(h *secgossipv1.Handler) string {
	if h.GetDegraded() == "" {
		return ""
	}
	return ", degraded: " + h.GetDegraded()
}
