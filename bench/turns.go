package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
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

// measureInTurns starts all clusters, repeats each measurement on them in turns, and records the figures.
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
	for _, m := range t.measurements {
		fmt.Fprintf(os.Stderr, "  %s\n", m.what)
		results := make([][]figure, len(subjects))
		for range t.turns {
			err := forEachSubject(subjects, t.isSimultaneous, func(i int, s subject) error {
				figures, err := m.measure(ctx, s.system)
				results[i] = append(results[i], figures...)
				return err
			})
			if err != nil {
				return fmt.Errorf("%s: %w", m.what, err)
			}
		}
		for i, s := range subjects {
			s.recordFigures(results[i])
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

// recordFigures adds figures to the subject's program, and prints their medians so far.
func (s subject) recordFigures(figures []figure) {
	var names []string
	for _, f := range figures {
		s.program.figures = append(s.program.figures, f)
		if !slices.Contains(names, f.what) {
			names = append(names, f.what)
		}
	}
	for _, what := range names {
		fmt.Fprintf(os.Stderr, "    %s: %s: %s\n", s.program.name, what, s.program.findFigure(what).text())
	}
}
