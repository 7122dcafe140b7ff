package runner

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/host/accounts"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/limit/hang"
	"github.com/secgossip/secgossip/internal/problem"
)

// Account is the Unix user and group of the network process.
type Account struct {
	uid, gid    int
	isOtherUser bool // the user differs from the runner's user
}

// If the agent is root and the default account does not exist, the network process uses a uid from this range.
// systemd leaves the range unused (https://systemd.io/UIDS-GIDS). It gives the uids from 61184 to services with
// DynamicUser=, and such a service could then read the files of the network process.
const (
	firstDynamicUID = 60706
	lastDynamicUID  = 61183
)

// chooseAccount selects the user of the network process. An agent that is not root cannot change its user.
func chooseAccount(at homedir.Home, chosen settings.Settings) (Account, error) {
	name := chosen.AgentUser
	if euid := os.Geteuid(); euid != 0 {
		if name != "" {
			uid, _, err := lookUpUser(name)
			if err != nil {
				return Account{}, problem.InSetting("agent-user", fmt.Errorf("agent-user: %w", err))
			}
			if uid != euid {
				return Account{}, fmt.Errorf("agent-user %q: only an agent that is started as root can become another user", name)
			}
		}
		return Account{uid: euid, gid: os.Getegid()}, nil
	}
	who := Account{isOtherUser: true}
	var err error
	if name == "" {
		name = settings.DefaultAgentUser
		if _, missing := user.Lookup(name); accounts.IsUnknown(missing) {
			return dynamicAccount(at)
		}
	}
	if who.uid, who.gid, err = lookUpUser(name); err != nil {
		return Account{}, problem.InSetting("agent-user", fmt.Errorf("agent-user: %w", err))
	}
	if who.uid == 0 || who.gid == 0 {
		return Account{}, fmt.Errorf("agent-user %q is root or in root's group: the network process must be unprivileged", name)
	}
	return who, who.checkDistinctFromHandlers(chosen)
}

// dynamicAccount returns a uid that belongs to no user or group. The uid is derived from the path of the
// home, so it is stable across restarts and rarely collides with another home.
func dynamicAccount(at homedir.Home) (Account, error) {
	path, err := filepath.Abs(string(at))
	if err != nil {
		return Account{}, err
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	sum := sha256.Sum256([]byte(path))
	const all = lastDynamicUID - firstDynamicUID + 1
	first := int(binary.BigEndian.Uint32(sum[:]) % all)
	for i := range all {
		uid := firstDynamicUID + (first+i)%all
		_, noUser := user.LookupId(strconv.Itoa(uid))
		_, noGroup := user.LookupGroupId(strconv.Itoa(uid))
		if accounts.IsUnknown(noUser) && accounts.IsUnknown(noGroup) {
			return Account{uid: uid, gid: uid, isOtherUser: true}, nil
		}
	}
	return Account{}, errors.New("no user is free for the network process; make an account and name it by --agent-user")
}

// lookUpUser finds an account by name or uid. A number without an account, as is common in containers, is used as both
// uid and gid. If DefaultHandlerUser has no account, both are nobodyUID.
func lookUpUser(name string) (uid, gid int, err error) {
	found, err := accounts.User(name)
	number, notNumber := strconv.ParseUint(name, 10, 31)
	switch {
	case accounts.IsUnknown(err) && notNumber == nil:
		return int(number), int(number), nil
	case accounts.IsUnknown(err) && name == settings.DefaultHandlerUser:
		return nobodyUID, nobodyUID, nil
	case err != nil:
		return 0, 0, fmt.Errorf("user %q: %w", name, err)
	}
	uid, uidErr := strconv.Atoi(found.Uid)
	gid, gidErr := strconv.Atoi(found.Gid)
	return uid, gid, errors.Join(uidErr, gidErr)
}

// nobodyUID is the uid of DefaultHandlerUser if that account does not exist. Package handler uses the same value.
const nobodyUID = 65534

// checkDistinctFromHandlers returns an error if a handler, an action or a provider would run as the user of the
// network process. Package handler reports all other problems with a handler's user.
func (who Account) checkDistinctFromHandlers(chosen settings.Settings) error {
	if !who.isOtherUser {
		return nil
	}
	usual := cmp.Or(chosen.HandlerDefaults.User, settings.DefaultHandlerUser)
	var names []string
	if len(chosen.Providers()) > 0 {
		names = append(names, usual)
	}
	for _, spec := range chosen.Handlers {
		names = append(names, cmp.Or(spec.Settings.User, usual))
	}
	actions := chosen.ListActionsWithUser()
	for _, a := range actions {
		names = append(names, a.User)
	}
	// A silent directory service must not delay the agent once for each job. getent has its own time limit, so
	// abandoned lookups do not pile up.
	var lookups hang.Group[string, int]
	isShared := hang.Map(names, func(name string) bool {
		uid, err := lookups.Do(name, func() (int, error) {
			uid, _, err := lookUpUser(name)
			return uid, err
		})
		if err != nil {
			return name == chosen.AgentUser
		}
		return uid == who.uid
	})
	for _, a := range actions {
		if isShared[slices.Index(names, a.User)] {
			return problem.WithFix(fmt.Errorf("action %q: user %q runs the agent's network process, "+
				"which could then control the action", a.Name, a.User), "choose another user")
		}
	}
	for i, name := range names {
		if isShared[i] {
			return fmt.Errorf("user %q of a handler is the agent's too: it could reach the agent; name another as handler-user, as the handler's own user, or as agent-user", name)
		}
	}
	return nil
}
