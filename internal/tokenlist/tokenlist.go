// Package tokenlist remembers the tokens that a host has issued to clients, so that an operator can
// list them.
package tokenlist

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/rpcauth"
)

// Folder holds a file for each token, with its text. A file's name is the end of the token, in
// seconds since 1970, and its id: so several processes can write at once, and those that have ended
// are found without reading them.
type Folder string

// Max is how many tokens a folder holds. Those that end first go.
const Max = 10_000

// maxToken is more than the text of any token, in bytes.
const maxToken = 4 << 10

// Add remembers a token. Of one that is renewed again and again it keeps the latest two, so that others keep their
// room. Expired tokens stay until their room is needed, because the clock may be ahead.
func (f Folder) Add(raw []byte) error {
	token, err := rpcauth.InspectToken(raw)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return err
	}
	names, err := f.listNames()
	if err != nil {
		return err
	}
	former := false // the latest file of the same token, which is renewed, was found
	for i, name := range slices.Backward(names) {
		same := strings.HasSuffix(name, "-"+token.IDText())
		if i <= len(names)-Max || same && former {
			_ = os.Remove(filepath.Join(string(f), name)) // the next one tries again
		}
		former = former || same
	}
	name := fmt.Sprintf("%d-%s", token.NotAfter.Unix(), token.IDText())
	err = disk.WriteNew(filepath.Join(string(f), name), []byte(rpcauth.TokenText(raw)+"\n"), 0o600)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return disk.SyncFolder(string(f))
}

// List returns the tokens that have not ended, those that end first before the others. One that was
// renewed follows the former one, with the same id. Without the folder there are none. A file that does not read is left out: a power cut may leave one.
func (f Folder) List(now time.Time) ([]*rpcauth.Token, error) {
	names, err := f.listNames()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var all []*rpcauth.Token
	for _, name := range names {
		if isTokenExpired(name, now) {
			continue
		}
		if token := readToken(filepath.Join(string(f), name)); token != nil {
			all = append(all, token)
		}
	}
	return all, nil
}

func readToken(path string) *rpcauth.Token {
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxToken {
		return nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	raw, err := rpcauth.ParseTokenText(strings.TrimSpace(string(text)))
	if err != nil {
		return nil
	}
	token, err := rpcauth.InspectToken(raw)
	if err != nil {
		return nil
	}
	return token
}

// listNames returns the names of the files, those that end first before the others.
func (f Folder) listNames() ([]string, error) {
	entries, err := os.ReadDir(string(f))
	if err != nil {
		return nil, err
	}
	var names []string
	for _, entry := range entries {
		if expiryOf(entry.Name()) > 0 {
			names = append(names, entry.Name())
		}
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(expiryOf(a), expiryOf(b)) })
	return names, nil
}

func isTokenExpired(name string, now time.Time) bool { return expiryOf(name) < now.Unix() }

// expiryOf returns the end of a token by the name of its file; 0 if it is no such file.
func expiryOf(name string) int64 {
	end, _, _ := strings.Cut(name, "-")
	seconds, err := strconv.ParseInt(end, 10, 64)
	if err != nil {
		return 0
	}
	return seconds
}
