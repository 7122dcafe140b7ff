//go:build !linux

package runner

import (
	"context"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// watchFolder does nothing, because handlers run only on Linux.
func watchFolder(context.Context, homedir.Home, func()) {}
