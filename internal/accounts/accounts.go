// Package accounts finds users and groups as this host knows them. Package os/user reads
// /etc/passwd and /etc/group alone in a static program, and many hosts have their users in LDAP or
// another directory.
package accounts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os/exec"
	"os/user"
	"strconv"
	"strings"
	"time"
)

// User returns a user by name or number. If there is none, the error is that of package os/user:
// see IsUnknown.
func User(name string) (*user.User, error) { return getent.user(name) }

// Group returns a group by name or number, and the same error.
func Group(name string) (*user.Group, error) { return getent.lookUpGroup(name) }

// IsUnknown reports whether an error means that there is no such user or group, or no list of them.
func IsUnknown(err error) bool {
	_, noUser := errors.AsType[user.UnknownUserError](err)
	_, noUserID := errors.AsType[user.UnknownUserIdError](err)
	_, noGroup := errors.AsType[user.UnknownGroupError](err)
	_, noGroupID := errors.AsType[user.UnknownGroupIdError](err)
	return noUser || noUserID || noGroup || noGroupID || errors.Is(err, fs.ErrNotExist)
}

// directory is the program that asks all directories of this host (nsswitch.conf).
type directory struct {
	path    string
	timeout time.Duration
}

// getent takes a moment, but a directory on the network may not answer at all.
var getent = directory{"/usr/bin/getent", 10 * time.Second}

// maxEntry bounds what is read, in bytes. A group is listed with all its members.
const maxEntry = 4 << 20

func (d directory) user(name string) (*user.User, error) {
	found, err := user.Lookup(name)
	if IsUnknown(err) && isNumber(name) {
		found, err = user.LookupId(name)
	}
	if !IsUnknown(err) {
		return found, err
	}
	// name:password:uid:gid:comment:home:shell
	fields, problem := d.lookUpEntry("passwd", name, 7)
	if problem != nil {
		return nil, fmt.Errorf("%w (%w)", err, problem)
	}
	if fields == nil {
		return nil, err
	}
	return &user.User{Username: fields[0], Uid: fields[2], Gid: fields[3], Name: fields[4], HomeDir: fields[5]}, nil
}

func (d directory) lookUpGroup(name string) (*user.Group, error) {
	found, err := user.LookupGroup(name)
	if IsUnknown(err) && isNumber(name) {
		found, err = user.LookupGroupId(name)
	}
	if !IsUnknown(err) {
		return found, err
	}
	// name:password:gid:members
	fields, problem := d.lookUpEntry("group", name, 4)
	if problem != nil {
		return nil, fmt.Errorf("%w (%w)", err, problem)
	}
	if fields == nil {
		return nil, err
	}
	return &user.Group{Name: fields[0], Gid: fields[2]}, nil
}

func isNumber(name string) bool {
	_, err := strconv.ParseUint(name, 10, 32)
	return err == nil
}

// lookUpEntry returns the fields of an entry, and nil if there is none. The error says why that is not known.
func (d directory) lookUpEntry(database, name string, count int) ([]string, error) {
	if name == "" || strings.HasPrefix(name, "-") || strings.ContainsAny(name, "\x00\n:") {
		return nil, nil // no name, but perhaps an option
	}
	ctx, cancel := context.WithTimeout(context.Background(), d.timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, d.path, database, name)
	cmd.Env, cmd.Dir = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"}, "/"
	cmd.WaitDelay = time.Second
	var entry limitedBuffer
	cmd.Stdout = &entry
	err := cmd.Run()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil // this host has no directory but the files
	case ctx.Err() != nil:
		return nil, fmt.Errorf("the directories of this host do not answer: `getent %s %s` took longer than %v", database, name, d.timeout)
	case err != nil:
		return nil, nil // by its exit code there is none
	}
	line, _, _ := strings.Cut(entry.String(), "\n")
	fields := strings.Split(line, ":")
	if len(fields) != count || !isNumber(fields[2]) || database == "passwd" && !isNumber(fields[3]) {
		return nil, fmt.Errorf("`getent %s %s` prints %.100q, which is no entry", database, name, line)
	}
	return fields, nil
}

// limitedBuffer keeps the first maxEntry bytes.
type limitedBuffer struct{ strings.Builder }

func (l *limitedBuffer) Write(p []byte) (int, error) {
	if l.Len()+len(p) > maxEntry {
		return 0, io.ErrShortWrite
	}
	return l.Builder.Write(p)
}
