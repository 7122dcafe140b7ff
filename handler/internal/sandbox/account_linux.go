package sandbox

import (
	"fmt"
	"os"
	"strconv"

	"github.com/secgossip/secgossip/internal/accounts"
)

// account is the user that programs run as.
type account struct {
	uid, gid    int
	groups      []int // supplementary
	isOtherUser bool  // another user than the agent's
}

// defaultUser owns no files on a well-kept host. An image that holds only the agent has
// no /etc/passwd; there the user gets the number that every distribution gives it.
const (
	defaultUser = "nobody"
	nobodyUID   = 65534
)

// chooseAccount picks the user for the programs of an agent with these ids.
//
// A root agent never runs them as root. Any other agent cannot change its user and runs
// them as itself. Landlock alone then protects the agent's files, and Landlock has no
// rule for chmod(2).
func chooseAccount(name string, euid, egid int, groups []int) (account, error) {
	if euid != 0 && name == "" {
		return account{uid: euid, gid: egid, groups: groups}, nil
	}
	if name == "" {
		name = defaultUser
	}
	uid, gid, err := lookupUser(name)
	switch {
	case err != nil:
		return account{}, err
	case euid != 0 && uid != euid:
		return account{}, fmt.Errorf("handler user %q: only an agent that is root can run handlers as another user", name)
	case euid != 0:
		return account{uid: euid, gid: egid, groups: groups}, nil
	}
	return account{uid: uid, gid: gid, isOtherUser: true}, refuseRoot(name, uid, gid)
}

func refuseRoot(name string, uid, gid int) error {
	switch {
	case uid == 0:
		return fmt.Errorf("handler user %q is root: handlers never run as uid 0", name)
	case gid == 0:
		return fmt.Errorf("handler user %q is in group 0: handlers never run with root's group", name)
	}
	return nil
}

func lookupUser(name string) (uid, gid int, err error) {
	found, err := accounts.User(name)
	if err != nil {
		if uid, ok := uidWithoutAccount(name, err); ok {
			return uid, uid, nil
		}
		return 0, 0, fmt.Errorf("handler user %q: %w", name, err)
	}
	if uid, err = strconv.Atoi(found.Uid); err != nil {
		return 0, 0, fmt.Errorf("handler user %q: %w", name, err)
	}
	if gid, err = strconv.Atoi(found.Gid); err != nil {
		return 0, 0, fmt.Errorf("handler user %q: %w", name, err)
	}
	return uid, gid, nil
}

// uidWithoutAccount returns the uid of a user that has no account on this host. A number
// needs no account, and is used for the group too. Numbers from 2^31 on are refused.
func uidWithoutAccount(name string, err error) (uid int, ok bool) {
	if !accounts.IsUnknown(err) {
		return 0, false
	}
	if name == defaultUser {
		return nobodyUID, true
	}
	number, err := strconv.ParseUint(name, 10, 31)
	return int(number), err == nil
}

// chownFile makes the account the owner of file. A program that runs as another user could
// not open it again by name otherwise, which is what "cat /dev/stdin" does with a pipe.
func (a account) chownFile(file *os.File) error {
	if !a.isOtherUser {
		return nil
	}
	return file.Chown(a.uid, a.gid)
}
