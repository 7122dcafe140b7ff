package sandbox

import (
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"github.com/secgossip/secgossip/internal/host/accounts"
	"github.com/secgossip/secgossip/internal/problem"
)

// applyLogin adds the parts of a login that config asks for: the groups and the home of the program's user.
func (c *Confinement) applyLogin(config Config) error {
	wantsGroups := config.Groups && c.account.isOtherUser // otherwise the program has the agent's groups
	c.lacksGroups = !config.Groups && c.account.isOtherUser
	if !wantsGroups && !config.Home {
		return nil
	}
	found, err := accounts.User(c.account.name)
	if err != nil {
		return fmt.Errorf("handler %q: `groups` and `home` need a user with an account: %w", c.name, err)
	}
	if wantsGroups {
		groups, err := accounts.GroupIDs(found)
		if err != nil {
			return fmt.Errorf("handler %q: groups: %w", c.name, err)
		}
		// handlers never have root's group
		c.account.groups = slices.DeleteFunc(groups, func(gid int) bool { return gid == 0 })
	}
	if !config.Home {
		return nil
	}
	if _, err := os.Stat(found.HomeDir); err != nil {
		return problem.WithFix(fmt.Errorf("handler %q: home of user %q: %w", c.name, found.Username, err),
			"set `user` (handler-user) to a user that has a home")
	}
	c.login = found
	if len(c.readablePaths) > 0 {
		c.readablePaths = append(slices.Clip(c.readablePaths), found.HomeDir)
	}
	return nil
}

// addLoginEnvironment returns env with the home and the name of the program's user, if Config.Home is set. Caches go to
// the working directory work, because the home is read-only.
func (c *Confinement) addLoginEnvironment(env []string, work string) []string {
	if c.login == nil {
		return env
	}
	env = slices.DeleteFunc(env, func(entry string) bool { return strings.HasPrefix(entry, "HOME=") })
	return append(env, "HOME="+c.login.HomeDir, "USER="+c.login.Username,
		"LOGNAME="+c.login.Username, "XDG_CACHE_HOME="+work)
}

// OmittedGroups returns the names of the groups that Config.Groups would add. It reads only the local files, because a
// directory server could delay each run.
func (c *Confinement) OmittedGroups() (names []string) {
	if !c.lacksGroups {
		return nil
	}
	found, err := user.LookupId(strconv.Itoa(c.account.uid))
	if err != nil {
		return nil
	}
	ids, _ := found.GroupIds() // a host without /etc/group has no groups
	for _, id := range ids {
		if group, err := user.LookupGroupId(id); err == nil && id != found.Gid && id != "0" {
			names = append(names, group.Name)
		}
	}
	return names
}
