// Package tokenlist stores the tokens that a host has issued to clients in a [Folder], so that an operator
// can list them.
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

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/rpcauth"
)

// Folder is the path of a directory with one text file for each token. The file name is the expiry in seconds
// since 1970 and the token id. So several processes can write at once, and expired tokens can be found
// without reading them.
type Folder string

// ReusedFolder returns the folder for old tokens that clients still used after a renewal. Such a client does
// not save renewed tokens, for example because each CI job unpacks the client from a secret.
func (f Folder) ReusedFolder() Folder { return f + ".reused" }

// RepeatedFolder returns the folder for old tokens that clients have presented at least once after a renewal.
func (f Folder) RepeatedFolder() Folder { return f + ".repeated" }

// AddRepetition records that a client has presented a token although it was already renewed. One repetition may follow
// a lost answer, so only the second repetition adds the token to ReusedFolder.
func (f Folder) AddRepetition(raw []byte, token *rpcauth.Token) error {
	repeated := f.RepeatedFolder()
	if _, err := os.Lstat(repeated.pathOf(token)); err == nil {
		return f.ReusedFolder().Add(raw)
	}
	return repeated.Add(raw)
}

func (f Folder) pathOf(token *rpcauth.Token) string {
	return filepath.Join(string(f), fmt.Sprintf("%d-%s", token.NotAfter.Unix(), token.IDText()))
}

// MaxTokens is the maximum number of tokens in a folder. Add removes the tokens that expire first.
const MaxTokens = 10_000

// maxTokenFileSize is the maximum size of a token file in bytes.
const maxTokenFileSize = 4 << 10

// Add stores a token. It keeps only the latest two versions of a renewed token, so that renewals do not
// displace other tokens. Expired tokens stay until their room is needed, because the clock may be ahead.
func (f Folder) Add(raw []byte) error {
	token, err := rpcauth.InspectToken(raw)
	if err != nil {
		return err
	}
	if err := disk.MakeFolder(string(f)); err != nil {
		return err
	}
	names, err := f.listNames()
	if err != nil {
		return err
	}
	former := false // whether the loop has passed the newest stored version of this token
	for i, name := range slices.Backward(names) {
		same := strings.HasSuffix(name, "-"+token.IDText())
		if i <= len(names)-MaxTokens || same && former {
			_ = os.Remove(filepath.Join(string(f), name)) // the next Add tries again
		}
		former = former || same
	}
	err = disk.WriteNew(f.pathOf(token), []byte(rpcauth.TokenText(raw)+"\n"), 0o600)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return disk.SyncFolder(string(f))
}

// List returns the unexpired tokens, sorted by expiry. A renewed token appears after its former version, with the same
// id. A missing folder is an empty list. List skips unreadable files, which a power failure may leave.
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
		if expiryOf(name) < now.Unix() {
			continue
		}
		if token := readToken(filepath.Join(string(f), name)); token != nil {
			all = append(all, token)
		}
	}
	return all, nil
}

// ListVersions returns the stored tokens with the id of token.
func (f Folder) ListVersions(token *rpcauth.Token) (versions []*rpcauth.Token) {
	names, _ := f.listNames() // a missing folder has no versions
	for _, name := range names {
		if !strings.HasSuffix(name, "-"+token.IDText()) {
			continue
		}
		if version := readToken(filepath.Join(string(f), name)); version != nil {
			versions = append(versions, version)
		}
	}
	return versions
}

func readToken(path string) *rpcauth.Token {
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxTokenFileSize {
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

// listNames returns the names of the token files, sorted by expiry.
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

// expiryOf returns the expiry in the name of a token file, or 0 for another name.
func expiryOf(name string) int64 {
	end, _, _ := strings.Cut(name, "-")
	seconds, err := strconv.ParseInt(end, 10, 64)
	if err != nil {
		return 0
	}
	return seconds
}
