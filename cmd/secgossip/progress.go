package main

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
	"time"
)

// progress displays the state of each node. On a terminal, it redraws one line per node. Otherwise it prints
// a line for each change. Callers must escape all strings.
type progress struct {
	output     io.Writer
	isTerminal bool
	startTime  time.Time

	// mu guards the following fields against hasState and showNote, which another goroutine may call.
	mu         sync.Mutex
	nodes      []nodeProgress // in the order of their first update
	drawnLines int            // number of lines currently on the terminal
}

type nodeProgress struct {
	name, state string
	elapsedTime time.Duration
}

func newProgress(out io.Writer, begun time.Time) *progress {
	_, isTerminal := terminalOf(out)
	return &progress{output: out, isTerminal: isTerminal, startTime: begun}
}

// showState records and displays the new state of a node.
func (p *progress) showState(node, state, detail string, now time.Time) {
	p.set(nodeProgress{node, state, now.Sub(p.startTime)})
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isTerminal {
		fmt.Fprintf(p.output, "%s: %s%s\n", node, state, detail)
		return
	}
	if p.drawnLines > 0 {
		fmt.Fprintf(p.output, "\x1b[%dA", p.drawnLines) // move the cursor up to the first drawn line
	}
	for _, n := range p.nodes {
		fmt.Fprintf(p.output, "\r\x1b[K%s: %s\n", n.name, n.state)
	}
	p.drawnLines = len(p.nodes)
}

// updateNode calls showState if the node's state has changed.
func (p *progress) updateNode(node, state, detail string) {
	if !p.hasState(node, state) {
		p.showState(node, state, detail, time.Now())
	}
}

// markNotReached records a node as "not reached", unless the node already has a state.
func (p *progress) markNotReached(node string) {
	if !slices.ContainsFunc(p.nodes, func(n nodeProgress) bool { return n.name == node }) {
		p.set(nodeProgress{name: node, state: "not reached"})
	}
}

// showNote prints a text. On a terminal, the next update draws the nodes below that text.
func (p *progress) showNote(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintln(p.output, text)
	p.drawnLines = 0
}

// hasState reports whether a node is in the given state.
func (p *progress) hasState(node, state string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.nodes, func(n nodeProgress) bool { return n.name == node && n.state == state })
}

func (p *progress) set(current nodeProgress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, n := range p.nodes {
		if n.name == current.name {
			p.nodes[i] = current
			return
		}
	}
	p.nodes = append(p.nodes, current)
}

// rows returns the final table, with the state of each node and the seconds it took to reach that state.
func (p *progress) rows() [][]string {
	rows := [][]string{{"NODE", "STATE", "SECONDS"}}
	for _, n := range p.nodes {
		seconds := "-"
		if n.elapsedTime > 0 {
			seconds = strconv.FormatFloat(n.elapsedTime.Seconds(), 'f', 2, 64)
		}
		rows = append(rows, []string{n.name, n.state, seconds})
	}
	return rows
}
