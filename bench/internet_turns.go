package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// notMeasured fills the cell of a measurement that has failed or was interrupted.
const notMeasured = "not measured"

// farTurn holds the results of all programs under one condition.
type farTurn struct {
	condition  condition
	cells      [][]string // for each program, one cell for each of farRows
	idleShares []float64
}

// runFarTurn measures all programs side by side under one condition. The splits get clusters of their own, because they
// take longer than all other measurements together. Each program uses two subnets, counted from firstSubnet.
func runFarTurn(ctx context.Context, programs []*program, c condition, firstSubnet int) (farTurn, error) {
	turn := farTurn{condition: c}
	samplerCtx, stopSampler := context.WithCancel(ctx)
	var sampler sync.WaitGroup
	var samplerErr error
	sampler.Go(func() { turn.idleShares, samplerErr = sampleIdleShares(samplerCtx) })

	problems := make([]error, 2*len(programs))
	runCluster := func(number int, p *program, measure farMeasurement, cells []string) {
		measured, err := runFarCluster(ctx, p, c, firstSubnet+number, measure)
		copy(cells, measured)
		problems[number] = err
	}
	var clusters sync.WaitGroup
	for i, p := range programs {
		cells := slices.Repeat([]string{notMeasured}, len(farRows))
		turn.cells = append(turn.cells, cells)
		healingRow := len(cells) - 1
		clusters.Go(func() { runCluster(2*i, p, measureTraffic, cells[:healingRow]) })
		clusters.Go(func() {
			if wait(ctx, farStagger) == nil {
				runCluster(2*i+1, p, measureHealing, cells[healingRow:])
			}
		})
	}
	clusters.Wait()
	stopSampler()
	sampler.Wait()
	return turn, errors.Join(append(problems, samplerErr)...)
}

// label returns the name of the condition, with a mark if the processors had too little idle time.
func (t farTurn) label() string {
	if len(t.idleShares) > 0 && slices.Min(t.idleShares) < minIdleShare {
		return t.condition.name + " (OVERLOADED)"
	}
	return t.condition.name
}

// describeIdleShare returns a sentence about the busiest minute of the turn.
func (t farTurn) describeIdleShare() string {
	if len(t.idleShares) == 0 {
		return fmt.Sprintf("%s: the idle share was %s.", t.label(), notMeasured)
	}
	return fmt.Sprintf("%s: the processors were %.0f %% idle in the busiest minute.",
		t.label(), 100*slices.Min(t.idleShares))
}

// tabulateFarTurns returns a table with a column for each program, and a note for each turn.
func tabulateFarTurns(programs []*program, turns []farTurn) table {
	var all table
	header := []string{"measured", "condition"}
	for _, p := range programs {
		header = append(header, p.name)
	}
	all.addRow(header...)
	for row, what := range farRows {
		for _, turn := range turns {
			line := []string{what, turn.label()}
			for _, cells := range turn.cells {
				line = append(line, cells[row])
			}
			all.addRow(line...)
		}
	}
	for _, turn := range turns {
		all.notes = append(all.notes, turn.describeIdleShare())
	}
	return all
}
