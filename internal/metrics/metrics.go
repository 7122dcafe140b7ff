// Package metrics shows an agent's statistics to monitoring systems: numbers in the text
// format of Prometheus, by HTTP, on a listener of its own that is off unless a setting
// names it. There is no name, payload or key among them, nobody has to prove anything, and
// nothing can be changed by it.
//
// The format is written here: the agent counts by itself, and client_golang, with
// nothing to do but print that, would bring seven modules and 4 MB into the process
// that holds the keys.
package metrics

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Kind is how a figure behaves.
type Kind string

// The kinds.
const (
	Gauge   Kind = "gauge"   // goes up and down
	Counter Kind = "counter" // goes up until the agent ends
)

// Metric is a figure, or several that differ in one label.
type Metric struct {
	Name, Help string
	Kind       Kind
	// Label names what tells the values apart; it is empty when there is one. How
	// many there can be must not depend on what others do.
	Label  string
	Values map[string]float64 // by the label's value, or by ""
}

// One is a metric with one value.
func One(name, help string, kind Kind, value float64) Metric {
	return Metric{Name: name, Help: help, Kind: kind, Values: map[string]float64{"": value}}
}

// Each returns counters under names of their own, as Prometheus has them: PREFIX_NAME_total.
func Each(prefix, help string, counts map[string]float64) (all []Metric) {
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		all = append(all, One(prefix+"_"+name+"_total", help+" "+strings.ReplaceAll(name, "_", " ")+".", Counter, counts[name]))
	}
	return all
}

// Append appends metrics in the text format, version 0.0.4. Names, help and labels are
// ours: letters, digits and blanks.
func Append(dst []byte, all []Metric) []byte {
	out := bytes.NewBuffer(dst)
	for _, m := range all {
		fmt.Fprintf(out, "# HELP %s %s\n# TYPE %s %s\n", m.Name, m.Help, m.Name, m.Kind)
		labels := make([]string, 0, len(m.Values))
		for label := range m.Values {
			labels = append(labels, label)
		}
		slices.Sort(labels)
		for _, label := range labels {
			out.WriteString(m.Name)
			if m.Label != "" {
				fmt.Fprintf(out, "{%s=%q}", m.Label, label)
			}
			fmt.Fprintf(out, " %s\n", strconv.FormatFloat(m.Values[label], 'g', -1, 64))
		}
	}
	return out.Bytes()
}

// Limits on callers: a call takes a monitoring system a moment, and then its connection ends. All
// callers are unauthenticated. One that holds all connections keeps out others for so long, and
// affects nothing else of the agent.
const (
	maxConnections = 8
	callTimeout    = 5 * time.Second
	maxHeader      = 4 << 10
)

// Descriptors is how many descriptors the listener may hold, its own included.
const Descriptors = maxConnections + 2 // one is being closed

// NewServer serves what gather returns, at /metrics, and at /health whether this agent is a
// working member. If not, ailing says why, in a word or two without a name.
func NewServer(gather func() []Metric, ailing func() string) *http.Server {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = w.Write(Append(nil, gather())) // an error means that the caller has gone
	})
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, _ *http.Request) {
		if why := ailing(); why != "" {
			http.Error(w, why, http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, "ok\n")
	})
	server := &http.Server{
		Handler:           http.MaxBytesHandler(mux, 0),
		ReadHeaderTimeout: callTimeout,
		ReadTimeout:       callTimeout,
		WriteTimeout:      callTimeout,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          discardLog,
	}
	server.SetKeepAlivesEnabled(false) // a caller that pauses would keep its connection from others
	return server
}

// ParseAddr reads unix:PATH or ADDRESS:PORT and returns what net.Listen takes. A
// wildcard is refused: everybody who reaches it may read, so who that is must be said.
func ParseAddr(s string) (network, address string, err error) {
	if path, ok := strings.CutPrefix(s, "unix:"); ok {
		if !strings.HasPrefix(path, "/") || len(path) > maxSocketPath {
			return "", "", fmt.Errorf("%q: want unix: and an absolute path of at most %d bytes", s, maxSocketPath)
		}
		return "unix", path, nil
	}
	at, err := parseAddrPort(s)
	if err != nil {
		return "", "", err
	}
	return "tcp", at.String(), nil
}
