package lab

import (
	"errors"
	"os"
	"os/user"
	"strconv"
)

// Account holds the user and group that handlers run as.
type Account struct{ UID, GID int }

// HandlerAccount returns the account that agents use for handlers. This is `nobody` if the process runs as
// root, and the current user otherwise.
func HandlerAccount() (Account, error) {
	if os.Geteuid() != 0 {
		return Account{os.Geteuid(), os.Getegid()}, nil
	}
	nobody, err := user.Lookup("nobody")
	if err != nil {
		return Account{}, err
	}
	uid, uidErr := strconv.Atoi(nobody.Uid)
	gid, gidErr := strconv.Atoi(nobody.Gid)
	return Account{uid, gid}, errors.Join(uidErr, gidErr)
}

// Create creates an empty file with mode 0600 that the account owns. The file must not exist.
func (a Account) Create(path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if a.UID != os.Geteuid() {
		err = file.Chown(a.UID, a.GID)
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}
