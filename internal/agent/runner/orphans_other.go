//go:build !linux

package runner

import (
	"context"
	"time"
)

const orphansPause = time.Hour

// reapOrphans does nothing, because the agent is only process 1 in Linux containers.
func reapOrphans(context.Context, time.Duration) {}
