package action

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/secgossip/secgossip/internal/host/accounts"
)

// Account is the Unix user of an action.
type Account struct {
	Name, Home string
	UID, GID   int
	Groups     []int // nil for the current user, whose action keeps the groups of this process
}

// FindAccount returns the account with this name or uid. It returns an error if this process cannot become that user.
func FindAccount(name string) (Account, error) {
	found, err := accounts.User(name)
	if accounts.IsUnknown(err) {
		return Account{}, fmt.Errorf("user %q was not found; create it, or correct `user`%.0w", name, err)
	}
	if err != nil {
		return Account{}, fmt.Errorf("user %q: %w", name, err)
	}
	// The kernel reads the highest id as "keep the current user", so the ids have at most 31 bits.
	uid, uidErr := strconv.ParseUint(found.Uid, 10, 31)
	gid, gidErr := strconv.ParseUint(found.Gid, 10, 31)
	if err := errors.Join(uidErr, gidErr); err != nil {
		return Account{}, fmt.Errorf("user %q: %w", name, err)
	}
	account := Account{Name: found.Username, Home: found.HomeDir, UID: int(uid), GID: int(gid)}
	if account.IsCurrent() {
		return account, nil // root must be able to repair a directory service that does not answer
	}
	if os.Geteuid() != 0 {
		return Account{}, fmt.Errorf("user %q: the agent must be root to run an action as another user", name)
	}
	account.Groups, err = accounts.GroupIDs(found)
	if err != nil {
		return Account{}, fmt.Errorf("user %q: %w", name, err)
	}
	return account, nil
}

// IsCurrent reports whether this process runs as the account.
func (a Account) IsCurrent() bool { return a.UID == os.Geteuid() }
