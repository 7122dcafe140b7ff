package main

import (
	"context"
	"errors"
	"fmt"
	"os"
)

// subject is a cluster of one system that is measured.
type subject struct {
	name    string // "secgossip" or "serf"
	setup   setup
	start   func(setup) (system, error)
	figures *[]figure // receives the results
}

// measureSubjects runs the measurements of a trial on each subject.
func measureSubjects(ctx context.Context, t trial, subjects []subject) error {
	if t.turns > 0 {
		return measureInTurns(ctx, subjects, t.measurements, t.turns)
	}
	for _, measured := range subjects {
		if err := measureInTurns(ctx, []subject{measured}, t.measurements, 1); err != nil {
			return err
		}
	}
	return nil
}

// measureInTurns starts all subjects, repeats each measurement on them in turns, and records the median of each figure.
// A virtual machine changes its speed within seconds. Turns let such a change affect all subjects equally.
func measureInTurns(ctx context.Context, subjects []subject, measurements []measurement, turns int) (err error) {
	var running []system
	defer func() {
		for _, s := range running {
			err = errors.Join(err, s.stop())
		}
	}()
	for _, subject := range subjects {
		fmt.Fprintf(os.Stderr, "starting %d agents of %s\n", subject.setup.agents, subject.name)
		s, err := subject.start(subject.setup)
		if err == nil {
			running = append(running, s)
			err = awaitAll(ctx, s)
		}
		if err == nil && subject.setup.hasStoredEvents {
			err = storeEvents(ctx, s)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", subject.name, err)
		}
	}
	for _, m := range measurements {
		fmt.Fprintf(os.Stderr, "  %s\n", m.what)
		results := make([][][]figure, len(subjects)) // by subject and turn
		for range turns {
			for i, s := range running {
				figures, err := m.measure(ctx, s)
				if err != nil {
					return fmt.Errorf("%s: %s: %w", subjects[i].name, m.what, err)
				}
				results[i] = append(results[i], figures)
			}
		}
		for i, subject := range subjects {
			for _, f := range medianFigures(results[i]) {
				if subject.setup.hasStoredEvents {
					f.what += storedEventsLabel
				}
				*subject.figures = append(*subject.figures, f)
			}
		}
	}
	return nil
}

// medianFigures returns the median of each figure. All turns have the same figures in the same order.
func medianFigures(turns [][]figure) (medians []figure) {
	for i, f := range turns[0] {
		var values []float64
		for _, turn := range turns {
			values = append(values, turn[i].value)
		}
		medians = append(medians, figure{f.what, f.unit, percentile(values, 50)})
	}
	return medians
}
