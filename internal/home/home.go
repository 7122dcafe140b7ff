// Package home is the folder a secgossip installation lives in: which files
// there are, how they are made and how they are read.
//
//	ca/root.crt, ca/root.key.age    the cluster's root, where the root lives; ca/next.key.age while it is replaced,
//	                                ca/copies when it was moved away, ca/borrowed while a backup lends it
//	bundle.pem                      trusted roots, on every host
//	node/                           this node: certificate, credential, keys, keyring; an issuer on keepers
//	client/                         an operator: certificate, key, token, the agent's RPC address, which node answers there
//	client.old/                     the client that a trust list has ended
//	issued/                         the tokens that were issued here, to list them
//	state/                          what an agent's network process remembers
//	runner/                         what its runner remembers
//	config.yaml, config.d/          settings, optional
//
// What an agent writes, which is state/, runner/ and the keyring, may live elsewhere: see
// StateDir.
//
// A home is made elsewhere and moved into place in one step: there is never half
// of one. Files that belong together are replaced together: see disk.Transact.
// Every private key in node/ and ca/ is sealed; node/unlock.key opens those of the
// node, unless an Unlock names what else does.
package home

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/internal/shell"
)

// Home is the path of a home.
type Home string

// Default is the home in force when no flag names one: $SECGOSSIP_HOME, else
// /etc/secgossip as root, else ~/.config/secgossip.
func Default() (Home, error) {
	if dir := os.Getenv("SECGOSSIP_HOME"); dir != "" {
		return Home(dir), nil
	}
	if os.Geteuid() == 0 {
		return "/etc/secgossip", nil
	}
	user, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("finding a home: %w; name one by --home", err)
	}
	return Home(filepath.Join(user, ".config", "secgossip")), nil
}

// The files of a home.
const (
	fileBundle          = "bundle.pem"
	fileConfig          = "config.yaml"
	folderConfig        = "config.d"
	fileRootCert        = "ca/root.crt"
	fileRootKey         = "ca/root.key.age"
	fileNextRootKey     = "ca/next.key.age"
	fileRootCopies      = "ca/copies"
	fileRootBorrowed    = "ca/borrowed"
	fileUnlock          = "node/unlock.key"
	fileNodeCert        = "node/node.crt"
	fileNodeCred        = "node/node.cred"
	fileSigningKey      = "node/signing.key.age"
	fileAgreementKey    = "node/agreement.key.age"
	fileKeyring         = "node/keyring.age"
	fileKeyringPrevious = fileKeyring + ".prev"
	fileIssuerCert      = "node/issuer.crt"
	fileIssuerKey       = "node/issuer.key.age"
	fileClientCert      = "client/client.crt"
	fileClientKey       = "client/client.key"
	fileClientToken     = "client/token"
	fileClientRPC       = "client/rpc-addr"
	fileClientAgents    = "client/agents"
	dirClientState      = "client/state"
	dirFormerClient     = "client.old"
	fileSocket          = "agent.sock"
	dirIssued           = "issued"
	dirState            = "state"
	dirRunner           = "runner"
)

// filePath is where a file of the home lies, also while a killed command has left the home between two states.
func (h Home) filePath(name string) string {
	if below, ok := strings.CutPrefix(name, "client/"); ok {
		return disk.Locate(h.clientFolder(), below)
	}
	return disk.Locate(string(h), h.redirectAfterReseal(name))
}

// clientFolder is replaced by itself: who uses a client may write there alone.
func (h Home) clientFolder() string { return filepath.Join(string(h), "client") }

// replaceFiles replaces files of the home together, but for those of its client. Meanwhile no other process does so.
func (h Home) replaceFiles(plan func() ([]disk.File, error)) error {
	return disk.Transact(string(h), plan)
}

// Config is the path of the settings file. It need not exist.
func (h Home) Config() string { return h.filePath(fileConfig) }

// ConfigDir is the path of the folder with more settings, which need not exist.
func (h Home) ConfigDir() string { return h.filePath(folderConfig) }

// privateFolders are those that nobody but the agent may look into. Scripts that operators keep beside them are in none
// of these.
var privateFolders = []string{"ca", "node", "client", dirFormerClient, dirIssued, dirState, dirRunner}

// Private are those folders, also if they are not there yet. Where one is a link, as on a volume of Kubernetes, it is
// the whole home: what it leads to may lie anywhere in it, and elsewhere tomorrow.
func (h Home) Private() []string {
	var dirs []string
	for _, name := range privateFolders {
		if info, err := os.Lstat(h.filePath(name)); err == nil && info.Mode()&os.ModeSymlink != 0 {
			return []string{string(h)}
		}
		dirs = append(dirs, h.filePath(name))
	}
	return dirs
}

// IsEmpty reports whether none of them is there: the home has no identity.
func (h Home) IsEmpty() bool {
	return !slices.ContainsFunc(privateFolders, func(name string) bool { return homeFileExists(h.filePath(name)) })
}

// InEtc reports whether the home lies in /etc, beside the files by which names are looked
// up. One that cannot be found counts as there.
func (h Home) InEtc() bool {
	real, err := filepath.EvalSymlinks(string(h))
	return err != nil || strings.HasPrefix(real, "/etc/")
}

// HasRoot reports whether the cluster's root lives here.
func (h Home) HasRoot() bool { return homeFileExists(h.filePath(fileRootKey)) }

// HasIssuer reports whether this node can issue identities.
func (h Home) HasIssuer() bool { return homeFileExists(h.filePath(fileIssuerKey)) }

// HasClientAlone reports whether the home is a client's, without a node that an agent could run.
func (h Home) HasClientAlone() bool {
	return homeFileExists(h.filePath("client")) && !homeFileExists(h.filePath("node"))
}

// HasNodeAlone reports whether the home is a node's, without a client to call agents with.
func (h Home) HasNodeAlone() bool {
	return homeFileExists(h.filePath("node")) && !homeFileExists(h.filePath("client"))
}

func homeFileExists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// Problem is an error with the next step to take.
type Problem struct {
	Err  error
	Next string // as package shell reads it
}

func (p *Problem) Error() string { return p.Err.Error() }
func (p *Problem) Unwrap() error { return p.Err }

// Hint is the next step, for the operator.
func (p *Problem) Hint() string {
	text, _ := shell.ReadStep(p.Next)
	return text
}

// Step is Hint with the hosts of its commands, as package shell has them.
func (p *Problem) Step() string { return p.Next }

// ErrMissing says that a home lacks what is needed of it.
var ErrMissing = errors.New("not set up")

// ErrKeeper says that a keeper was told to do what only other nodes may.
var ErrKeeper = errors.New("not for a keeper")

// ErrExists says that a home would be overwritten.
var ErrExists = errors.New("already set up")

// ErrInterrupted says that making a home was called off in time.
var ErrInterrupted = errors.New("interrupted; nothing was made")
