package homedir

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"time"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/identity/authority"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// Replace creates a new client in this home, with the name and grants of the client that Init creates.
// It moves an existing client to client.old. After a crash the home has the old client, the new client or no
// client, and the call can be repeated.
//
// It serves after a theft, when a trust list has invalidated all clients. The pki.Trust of root must already contain
// the new list. The caller must hold RootDir.Lock. The agent may be running.
func (cd ClientDir) Replace(root *pki.Authority, now time.Time) error {
	return cd.home.withDraft(func(draft draftHome) error {
		token, err := draft.createClient(operatorRequest(NodeLife), "", root, now)
		if err != nil {
			return err
		}
		if err := draft.Client().writeClientTrustLists(root.Trust().Bundle(), root.Trust().TrustLists()); err != nil {
			return err
		}
		if err := errors.Join(syncFolders(string(draft.Home)), cd.home.CA().issuedTokens().Add(token)); err != nil {
			return err
		}
		if err := cd.retireClient(); err != nil {
			return err
		}
		return errors.Join(os.Rename(draft.clientFolder(), cd.home.clientFolder()), disk.SyncFolder(string(cd.home)))
	})
}

// retireClient moves the client folder to client.old. Without a client folder it keeps an earlier client.old.
func (cd ClientDir) retireClient() error {
	if !homeFileExists(cd.home.clientFolder()) {
		return nil
	}
	// Take the lock, because a concurrent renewal would write the old certificate into the new folder.
	lock, err := cd.lockAfterRenewal()
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := os.RemoveAll(cd.home.rawPath(dirFormerClient)); err != nil {
		return err
	}
	return os.Rename(cd.home.clientFolder(), cd.home.rawPath(dirFormerClient))
}

// lockAfterRenewal locks the client's folder. It outlasts a renewal by the running agent, which may wait in vain for a
// keeper after a theft.
func (cd ClientDir) lockAfterRenewal() (*os.File, error) {
	lock, err := awaitFolderLock(cd.home.clientFolder(), ClientRenewalTimeout+5*time.Second)
	if err != nil {
		return nil, fmt.Errorf("cannot lock %s, which another process may be renewing: %s", cd.home.clientFolder(), err)
	}
	return lock, nil
}

// certifyClient makes this home's client a valid administrator. The name and the agents stay, and so does the key
// unless hasNewKey is true. Name and key come from this home, so no host can choose them.
func (cd ClientDir) certifyClient(root *pki.Authority, hasNewKey bool, now time.Time) error {
	former, err := cd.Token()
	if err != nil {
		return err
	}
	request, trust := operatorRequest(0), root.Trust()
	request.Subject, request.Key = former.Subject, former.Key
	return cd.updateClient(trust.Bundle(), trust.TrustLists(), func(draft draftHome) error {
		if hasNewKey {
			_, err := draft.createClient(request, "", root, now)
			return err
		}
		issued, err := authority.Issue(root, authority.Client{TokenRequest: request}, now)
		if err != nil {
			return err
		}
		return draft.writeClient(issued.Chain, rpcauth.TokenText(issued.Token), "")
	})
}

// updateClient stores trust lists, and then replaces the files of this home's client that fill has written to a draft.
func (cd ClientDir) updateClient(bundle []byte, lists [][]byte, fill func(draft draftHome) error) error {
	lock, err := cd.lockAfterRenewal()
	if err != nil {
		return err
	}
	defer lock.Close()
	return cd.home.withDraft(func(draft draftHome) error {
		if err := errors.Join(fill(draft), cd.writeClientTrustLists(bundle, lists)); err != nil {
			return err
		}
		files, err := Home(draft.clientFolder()).readAllFiles()
		defer wipeFiles(files)
		if err != nil {
			return err
		}
		if homeFileExists(draft.filePath(fileClientKey)) {
			files = append(files, disk.File{Name: path.Base(fileClientSSHKey)}) // removes the file
		}
		return cd.replaceClientFiles(files...)
	})
}

// AddKeeperClient gives a keeper without a client an administrator with the given name. A client that a trust list has
// ended first moves to client.old.
func (cd ClientDir) AddKeeperClient(ctx context.Context, name pki.Name, order KeeperOptions, now time.Time) error {
	if cd.HasEnded(order.StateDir, now) {
		if err := cd.retireClient(); err != nil {
			return err
		}
	}
	if !cd.home.HasNodeAlone() {
		return nil
	}
	_, trust, err := cd.home.Node().readNodeTrust(order.StateDir, nil, now)
	if err != nil {
		return err
	}
	by, err := cd.home.CA().LoadIssuer(order.Unlock, trust)
	if err != nil {
		return err
	}
	defer destroyKey(by)
	return cd.home.buildPart(ctx, "client", func(draft draftHome) error {
		request := operatorRequest(0)
		request.Subject = name
		token, err := draft.createClient(request, "", by, now)
		if err != nil {
			return err
		}
		return errors.Join(draft.Client().writeClientTrustLists(trust.Bundle(), trust.TrustLists()),
			cd.home.CA().issuedTokens().Add(token))
	})
}

// writeClientTrustLists stores the initial trust lists of a new client with the client's revocations, where
// newer lists replace them. It does not use fileTrustLists, which never changes. After another theft, an
// outdated list would make the client reject the agents that could send the new list.
func (cd ClientDir) writeClientTrustLists(bundle []byte, lists [][]byte) error {
	if len(lists) == 0 {
		return nil
	}
	trust, err := cd.home.parseBundle(bundle)
	if err != nil {
		return err
	}
	folder := cd.home.filePath(dirClientState)
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	return secgossip.OpenRevocationList(folder, trust).Update(lists, nil)
}
