package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
)

// subject is a running cluster of one program.
type subject struct {
	system
	program *program
	setup   setup
}

// runTrial runs a trial on clusters of all programs, and adds the results to their figures.
func runTrial(ctx context.Context, t trial, programs []*program) error {
	if t.turns > 0 {
		return measureInTurns(ctx, t, programs)
	}
	t.turns = 1
	for _, p := range programs {
		if err := measureInTurns(ctx, t, []*program{p}); err != nil {
			return err
		}
	}
	return nil
}

// measureInTurns starts all clusters, repeats each measurement on them in turns, and records the median of each figure.
// A virtual machine changes its speed within seconds. Turns let such a change affect all clusters equally.
func measureInTurns(ctx context.Context, t trial, programs []*program) (err error) {
	var subjects []subject
	defer func() {
		for _, s := range subjects {
			err = errors.Join(err, s.stop())
		}
	}()
	for _, want := range t.setups {
		for _, p := range programs {
			fmt.Fprintf(os.Stderr, "starting %d agents of %s\n", want.agents, p.name)
			s, err := p.start(want)
			if err == nil {
				subjects = append(subjects, subject{s, p, want})
				err = awaitAll(ctx, s)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", p.name, err)
			}
		}
	}
	if err := forEachSubject(subjects, true, func(_ int, s subject) error { return storeEvents(ctx, s) }); err != nil {
		return err
	}
	for _, m := range t.measurements {
		fmt.Fprintf(os.Stderr, "  %s\n", m.what)
		results := make([][][]figure, len(subjects)) // by subject and turn
		for range t.turns {
			err := forEachSubject(subjects, t.isSimultaneous, func(i int, s subject) error {
				figures, err := m.measure(ctx, s.system)
				results[i] = append(results[i], figures)
				return err
			})
			if err != nil {
				return fmt.Errorf("%s: %w", m.what, err)
			}
		}
		for i, s := range subjects {
			for _, f := range medianFigures(results[i]) {
				if s.setup.hasStoredEvents {
					f.what += storedEventsLabel
				}
				s.program.figures = append(s.program.figures, f)
				fmt.Fprintf(os.Stderr, "    %s: %s: %s\n", s.program.name, f.what, f.text())
			}
		}
	}
	return nil
}

// forEachSubject calls do for all subjects, at the same time or in order, and waits for the calls.
func forEachSubject(subjects []subject, isSimultaneous bool, do func(int, subject) error) error {
	problems := make([]error, len(subjects))
	var running sync.WaitGroup
	for i, s := range subjects {
		running.Go(func() {
			if err := do(i, s); err != nil {
				problems[i] = fmt.Errorf("%s: %w", s.program.name, err)
			}
		})
		if !isSimultaneous {
			running.Wait()
		}
	}
	running.Wait()
	return errors.Join(problems...)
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
