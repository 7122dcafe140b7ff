package action

import (
	"context"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// This file decides whether the services are back after a boot. The list of failed units cannot show that. A service
// with Restart=always may never fail, and neither does a service whose mount is missing.

const (
	// stableTime is how long a service must run without a restart.
	stableTime = 5 * time.Second

	// returnTime is the time after the end of a boot within which a service must have run for stableTime.
	returnTime = 2 * time.Minute
)

// serviceProperties holds the properties of a service by name. See org.freedesktop.systemd1(5).
type serviceProperties map[string]string

const servicePropertyNames = "ActiveState,InvocationID,UnitFileState,TriggeredBy,Restart,Result," +
	"ExecMainCode,ExecMainStatus,ConditionResult,ConditionTimestampMonotonic"

// isStartedAtBoot is false for a service that only another unit starts, such as a socket or a timer.
func (p serviceProperties) isStartedAtBoot() bool {
	return p["UnitFileState"] == "enabled" && p["TriggeredBy"] == ""
}

func (p serviceProperties) isActive() bool {
	return slices.Contains([]string{"active", "reloading", "refreshing"}, p["ActiveState"])
}

// isSkipped reports whether a condition has prevented the start. ConditionResult is also "no" before the first check.
func (p serviceProperties) isSkipped() bool {
	isUnmet := p["ConditionResult"] == "no" && p["ConditionTimestampMonotonic"] != "0"
	return p["ActiveState"] == "inactive" && (isUnmet || p["Result"] == "exec-condition")
}

// hasExitedCleanly reports whether the service has exited with 0 for good, as some services do while they are idle. If
// its settings ask for a restart, an inactive service was stopped.
func (p serviceProperties) hasExitedCleanly() bool {
	const codeExited = "1" // CLD_EXITED; see waitid(2)
	isRestarted := p["Restart"] == "always" || p["Restart"] == "on-success"
	return p["ActiveState"] == "inactive" && !isRestarted &&
		p["ExecMainCode"] == codeExited && p["ExecMainStatus"] == "0"
}

// selectBootServices returns the services among names that a boot must start.
func (s *systemd) selectBootServices(ctx context.Context, names []string) (selected []string, _ error) {
	services, err := s.readServices(ctx, names)
	if err != nil {
		return nil, err
	}
	for i, service := range services {
		if service.isStartedAtBoot() {
			selected = append(selected, names[i])
		}
	}
	return selected, nil
}

// awaitServices waits until each service is back, has failed or is late, and returns the services that are not back. A
// service is late if it cannot have run for stableTime within limit.
func (s *systemd) awaitServices(ctx context.Context, names []string, limit time.Duration) (missing []string, _ error) {
	lastStart := time.Now().Add(limit - stableTime)
	activeSince := make(map[string]time.Time) // by InvocationID, which changes at each restart
	for {
		askedAt := time.Now()
		services, err := s.readServices(ctx, names)
		if err != nil {
			return nil, err
		}
		var pending []string
		for i, service := range services {
			since, wasActive := activeSince[service["InvocationID"]]
			switch {
			case service.isSkipped(), service.hasExitedCleanly():
			case service.isActive() && wasActive:
				if askedAt.Sub(since) < stableTime {
					pending = append(pending, names[i])
				}
			case service["ActiveState"] == "failed", askedAt.After(lastStart):
				missing = append(missing, names[i])
			case service.isActive():
				activeSince[service["InvocationID"]] = time.Now()
				fallthrough
			default:
				pending = append(pending, names[i])
			}
		}
		if len(pending) == 0 {
			return missing, nil
		}
		if !retry.Sleep(ctx, questionPause) {
			return nil, ctx.Err()
		}
		names = pending
	}
}
