package issuer

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// invitationFile stores the invitations across restarts.
type invitationFile struct {
	path      string
	cluster   pki.ClusterID
	writeFile func(path string, content []byte) error // disk.Write, except in tests
}

type fileBody struct {
	Format      uint         `cbor:"1,keyasint"`
	Cluster     [32]byte     `cbor:"2,keyasint"`
	Invitations []invitation `cbor:"3,keyasint"`

	// UsedInvitations holds the invitations that were used and closed. Earlier versions stored them in Invitations,
	// without answers.
	UsedInvitations []usedInvitation `cbor:"4,keyasint,omitempty"`
}

const (
	fileFormat = 1

	// maxFileSize is the maximum size of the file in bytes. An open invitation with its answer takes less than 8
	// KiB, plus less than 128 bytes per host if it is shared. A closed invitation takes 44 bytes.
	maxFileSize = MaxInvitations*(8<<10+rpcauth.MaxHosts*128) + maxUsedInvitations*44
)

// readBook returns the stored invitations. On an error the book is empty, which is safe, because earlier
// invitations are then unusable.
func (f invitationFile) readBook() (invitationBook, error) {
	opened, err := os.Open(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return invitationBook{}, nil
	}
	if err != nil {
		return invitationBook{}, err
	}
	defer opened.Close()
	raw, err := io.ReadAll(io.LimitReader(opened, maxFileSize+1))
	if err != nil {
		return invitationBook{}, err
	}
	return f.parseInvitationsFile(raw)
}

func (f invitationFile) parseInvitationsFile(raw []byte) (invitationBook, error) {
	var body fileBody
	if len(raw) > maxFileSize {
		return invitationBook{}, fmt.Errorf("%s: larger than %d bytes", f.path, maxFileSize)
	}
	if err := cose.Unmarshal(raw, &body); err != nil {
		return invitationBook{}, fmt.Errorf("%s: %w", f.path, err)
	}
	if body.Format != fileFormat || body.Cluster != f.cluster {
		return invitationBook{}, fmt.Errorf("%s belongs to another cluster, or was written by a newer version", f.path)
	}
	return invitationBook{body.Invitations, body.UsedInvitations}, nil
}

func (f invitationFile) writeBook(all invitationBook) error {
	raw, err := cose.Marshal(fileBody{fileFormat, f.cluster, all.openInvitations, all.usedInvitations})
	if err != nil {
		return err
	}
	return f.writeFile(f.path, raw)
}
