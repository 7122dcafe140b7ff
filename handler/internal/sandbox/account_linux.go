package sandbox

import (
	"fmt"
	"os"
	"strconv"

	"github.com/secgossip/secgossip/internal/host/accounts"
	"github.com/secgossip/secgossip/internal/problem"
)

// account is the Unix user under which programs run.
type account struct {
	name        string // name or uid for a lookup
	uid, gid    int
	groups      []int // supplementary groups
	isOtherUser bool  // the user differs from the agent's user

	// canSignal allows signals to the user's other processes. It is false for the default user, which all handlers
	// share, and for the agent's user.
	canSignal bool
}

// nobodyUID is the uid of DefaultUser in most distributions. It applies in an image without /etc/passwd.
const nobodyUID = 65534

// chooseAccount selects the user for the programs of an agent with these ids.
//
// An agent that is root never runs programs as root. Any other agent cannot change its user, so programs run as the
// agent's user. Only Landlock then protects the agent's files, and Landlock does not restrict chmod(2).
func chooseAccount(name string, euid, egid int, groups []int) (account, error) {
	if euid != 0 && name == "" {
		return account{name: strconv.Itoa(euid), uid: euid, gid: egid, groups: groups}, nil
	}
	if name == "" {
		name = DefaultUser
	}
	uid, gid, err := lookupUser(name)
	switch {
	case err != nil:
		return account{}, err
	case euid != 0 && uid != euid:
		return account{}, fmt.Errorf("handler user %q: only an agent that is root can run handlers as another user",
			name)
	case euid != 0:
		return account{name: strconv.Itoa(euid), uid: euid, gid: egid, groups: groups}, nil
	}
	defaultUID, _, err := lookupUser(DefaultUser)
	canSignal := err == nil && uid != defaultUID
	return account{name: name, uid: uid, gid: gid, isOtherUser: true, canSignal: canSignal}, refuseRoot(name, uid, gid)
}

func refuseRoot(name string, uid, gid int) error {
	switch {
	case uid == 0:
		return problem.WithFix(fmt.Errorf("handler user %q is root; handlers never run as root", name),
			`use an action for a job that needs root. If it has a parameter, see "Pass an argument" in `+
				"docs/guides/jobs.md")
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
		if accounts.IsUnknown(err) {
			err = problem.WithFix(err, "correct the name, or create the user with useradd --system")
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

// uidWithoutAccount returns the uid for a name whose lookup failed with err. It accepts DefaultUser and
// numbers below 2^31. The caller also uses the result as the gid.
func uidWithoutAccount(name string, err error) (uid int, ok bool) {
	if !accounts.IsUnknown(err) {
		return 0, false
	}
	if name == DefaultUser {
		return nobodyUID, true
	}
	number, err := strconv.ParseUint(name, 10, 31)
	return int(number), err == nil
}

// chownFile makes the account the owner of file. Otherwise a program of another user could not reopen the
// file by name, as "cat /dev/stdin" does with a pipe.
func (a account) chownFile(file *os.File) error {
	if !a.isOtherUser {
		return nil
	}
	return file.Chown(a.uid, a.gid)
}
