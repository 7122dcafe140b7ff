// Package accounts looks up the users and groups of this host, including those in LDAP or another directory
// service. In a static binary, package os/user reads only /etc/passwd and /etc/group. User and Group
// therefore fall back to getent(1).
package accounts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/big"
	"os/exec"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"time"
)

// User looks up a user by name or uid. If there is no such user, it returns an error for which IsUnknown is true.
func User(name string) (*user.User, error) { return getent.lookUpUser(name) }

// Group looks up a group by name or gid. If there is no such group, it returns an error for which IsUnknown
// is true.
func Group(name string) (*user.Group, error) { return getent.lookUpGroup(name) }

// GroupIDs returns the sorted ids of all groups of a user, including the primary group.
func GroupIDs(u *user.User) ([]int, error) { return getent.groupIDs(u) }

// IsUnknown reports whether err means that the user or group does not exist, or that the account file is missing.
func IsUnknown(err error) bool {
	_, noUser := errors.AsType[user.UnknownUserError](err)
	_, noUserID := errors.AsType[user.UnknownUserIdError](err)
	_, noGroup := errors.AsType[user.UnknownGroupError](err)
	_, noGroupID := errors.AsType[user.UnknownGroupIdError](err)
	return noUser || noUserID || noGroup || noGroupID || errors.Is(err, fs.ErrNotExist)
}

// getentProgram runs a getent program, which queries all sources in nsswitch.conf.
type getentProgram struct {
	path    string
	timeout time.Duration
}

// getent is the system's getent(1). It needs a timeout, because a directory server may never answer.
var getent = getentProgram{"/usr/bin/getent", 10 * time.Second}

// maxEntry limits the output of getent, in bytes. It is large because a group entry lists all members.
const maxEntry = 4 << 20

func (p getentProgram) lookUpUser(name string) (*user.User, error) {
	found, err := user.Lookup(name)
	if IsUnknown(err) && isNumber(name) {
		found, err = user.LookupId(name)
	}
	if !IsUnknown(err) {
		return found, err
	}
	// name:password:uid:gid:comment:home:shell
	fields, err := p.lookUpEntry("passwd", name, 7, err)
	if err != nil {
		return nil, err
	}
	return &user.User{Username: fields[0], Uid: fields[2], Gid: fields[3], Name: fields[4], HomeDir: fields[5]}, nil
}

func (p getentProgram) lookUpGroup(name string) (*user.Group, error) {
	found, err := user.LookupGroup(name)
	if IsUnknown(err) && isNumber(name) {
		found, err = user.LookupGroupId(name)
	}
	if !IsUnknown(err) {
		return found, err
	}
	// name:password:gid:members
	fields, err := p.lookUpEntry("group", name, 4, err)
	if err != nil {
		return nil, err
	}
	return &user.Group{Name: fields[0], Gid: fields[2]}, nil
}

func (p getentProgram) groupIDs(u *user.User) ([]int, error) {
	local, err := u.GroupIds()
	if err != nil && !IsUnknown(err) {
		return nil, err
	}
	// The output of getent has the form "name gid gid ...".
	line, err := p.runGetent("initgroups", u.Username)
	if err != nil {
		return nil, err
	}
	var ids []int
	for _, text := range slices.Concat([]string{u.Gid}, local, strings.Fields(strings.TrimPrefix(line, u.Username))) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("user %q has the group id %.100q, which is not a number", u.Username, text)
		}
		ids = append(ids, int(id))
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

func isNumber(name string) bool {
	_, err := strconv.ParseUint(name, 10, 32)
	return err == nil
}

// lookUpEntry returns the count fields of an entry. If there is no such entry, it returns the error unknown. If
// getent times out or prints an invalid entry, the error wraps unknown and adds that reason.
func (p getentProgram) lookUpEntry(database, name string, count int, unknown error) ([]string, error) {
	if id, isID := new(big.Int).SetString(strings.TrimSpace(name), 10); isID && !isNumber(id.String()) {
		return nil, unknown // getent keeps only 32 bits, and would return root for 4294967296
	}
	line, err := p.runGetent(database, name)
	if err != nil {
		return nil, fmt.Errorf("%w (%w)", unknown, err)
	}
	if line == "" {
		return nil, unknown
	}
	fields := strings.Split(line, ":")
	if len(fields) != count || !isNumber(fields[2]) || database == "passwd" && !isNumber(fields[3]) {
		return nil, fmt.Errorf("%w (`getent %s %s` prints %.100q, which is not a valid entry)",
			unknown, database, name, line)
	}
	return fields, nil
}

// runGetent returns the first line that getent prints for name, or an empty string if there is no such entry.
func (p getentProgram) runGetent(database, name string) (string, error) {
	if name == "" || strings.HasPrefix(name, "-") || strings.ContainsAny(name, "\x00\n:") {
		return "", nil // not a valid name, and getent might take it for an option
	}
	ctx, cancel := context.WithTimeout(context.Background(), p.timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, p.path, database, name)
	cmd.Env, cmd.Dir = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"}, "/"
	cmd.WaitDelay = time.Second
	var entry limitedBuffer
	cmd.Stdout = &entry
	err := cmd.Run()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", nil // without getent, only the local files exist
	case ctx.Err() != nil:
		return "", fmt.Errorf("the directories of this host do not answer: `getent %s %s` took longer than %v",
			database, name, p.timeout)
	case err != nil:
		return "", nil // getent exits with an error for an unknown name
	}
	line, _, _ := strings.Cut(entry.String(), "\n")
	return line, nil
}

// limitedBuffer is a buffer whose Write fails beyond maxEntry bytes.
type limitedBuffer struct{ strings.Builder }

func (l *limitedBuffer) Write(p []byte) (int, error) {
	if l.Len()+len(p) > maxEntry {
		return 0, io.ErrShortWrite
	}
	return l.Builder.Write(p)
}
