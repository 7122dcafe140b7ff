package action

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// This file remembers the units that an action's latest reboot has broken. Otherwise a repeated rollout would pass the
// host, because these units were already down before its command.

const (
	maxNamedUnits = 5

	// serviceMark follows the name of a service that must come back. Any other line of the file names a failed unit.
	serviceMark = " awaited"
)

// brokenUnits holds the units that fail each run of an action until they are repaired.
type brokenUnits struct {
	services []string // have not come back; repaired once they are back or disabled
	failed   []string // other units that have failed; repaired once they have left that state
}

func (b brokenUnits) isEmpty() bool { return len(b.services)+len(b.failed) == 0 }

// describe names the units and their fix. when follows each verb, and may be empty.
func (b brokenUnits) describe(when string) string {
	var parts []string
	if len(b.services) > 0 {
		parts = append(parts, "these services have not come back"+when+": "+
			scalar.JoinAtMost(b.services, ", ", maxNamedUnits)+"; start or disable them")
	}
	if len(b.failed) > 0 {
		parts = append(parts, "these units have failed"+when+": "+
			scalar.JoinAtMost(b.failed, ", ", maxNamedUnits)+"; start them, or run systemctl reset-failed")
	}
	return strings.Join(parts, ". Also, ")
}

// findBrokenUnits calls awaitServices, and then adds the other failed units for which isCounted returns true.
func (s *systemd) findBrokenUnits(
	ctx context.Context, services []string, limit time.Duration, isCounted func(unit string) bool,
) (brokenUnits, error) {
	missing, err := s.awaitServices(ctx, services, limit)
	if err != nil {
		return brokenUnits{}, err
	}
	units, err := s.listUnits(ctx)
	if err != nil {
		return brokenUnits{}, err
	}
	failed := slices.DeleteFunc(units.failed, func(unit string) bool {
		return !isCounted(unit) || slices.Contains(missing, unit)
	})
	return brokenUnits{services: missing, failed: failed}, nil
}

// updateBrokenUnits removes the repaired units from the action's file, and returns the remaining units.
func (a Action) updateBrokenUnits(ctx context.Context, manager *systemd) (brokenUnits, error) {
	stored := a.readBrokenUnits()
	if stored.isEmpty() {
		return stored, nil
	}
	services, err := manager.selectBootServices(ctx, stored.services)
	if err != nil {
		return brokenUnits{}, err
	}
	isStored := func(unit string) bool { return slices.Contains(stored.failed, unit) }
	broken, err := manager.findBrokenUnits(ctx, services, 2*stableTime, isStored)
	if err != nil {
		return brokenUnits{}, err
	}
	a.storeBrokenUnits(broken)
	return broken, nil
}

func (a Action) brokenUnitsPath() string { return strings.TrimSuffix(a.LockFile, ".lock") + ".units" }

func (a Action) readBrokenUnits() (broken brokenUnits) {
	text, _ := os.ReadFile(a.brokenUnitsPath()) // usually missing
	for line := range strings.Lines(string(text)) {
		if unit, isService := strings.CutSuffix(strings.TrimSpace(line), serviceMark); isService {
			broken.services = append(broken.services, unit)
		} else if unit != "" {
			broken.failed = append(broken.failed, unit)
		}
	}
	return broken
}

// storeBrokenUnits ignores errors, because the current run reports the units anyway.
func (a Action) storeBrokenUnits(broken brokenUnits) {
	if broken.isEmpty() {
		_ = os.Remove(a.brokenUnitsPath())
		return
	}
	lines := slices.Clone(broken.failed)
	for _, service := range broken.services {
		lines = append(lines, service+serviceMark)
	}
	_ = disk.Write(a.brokenUnitsPath(), []byte(strings.Join(lines, "\n")+"\n"))
}
