//go:build !linux

package runner

import (
	"context"

	"github.com/secgossip/secgossip/internal/identity/home"
)

// watchFolder does nothing, because handlers run only on Linux.
func watchFolder(context.Context, home.Home, func()) {}
