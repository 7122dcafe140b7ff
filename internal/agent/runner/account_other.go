//go:build !linux

package runner

import (
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// Account is the user of the network process. On this platform it is always the runner's user.
type Account struct {
	uid, gid    int
	isOtherUser bool
}

func (Account) checkDistinctFromHandlers(settings.Settings) error { return nil }

func chooseAccount(homedir.Home, settings.Settings) (Account, error) {
	return Account{}, nil
}
