package install

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

// ErrPolicy is returned if the administrator or the distribution of a host forbids the package. The host is unchanged.
var ErrPolicy = errors.New("the host's policy blocks the package")

// Identity names a node of a cluster. The zero value stands for no node.
type Identity struct {
	Node    pki.Name
	Cluster pki.ClusterID
}

// parseIdentity returns the identity in a credential and a bundle. It does not verify them, because the result only
// reveals a wrong login.
func parseIdentity(credential, bundle []byte) (id Identity) {
	if parsed, err := pki.InspectCredential(credential); err == nil {
		id.Node = parsed.Name
	}
	if trust, err := pki.ParseBundle(bundle); err == nil {
		id.Cluster = trust.Cluster()
	}
	return id
}

// checkIdentity returns a usage error unless the host is the node want. The zero value accepts each host.
func (f facts) checkIdentity(want Identity) error {
	switch {
	case want == Identity{}:
		return nil
	case f.identity.Node == "":
		return problem.New(fmt.Errorf("%w: the host is not in a cluster", session.ErrUsage),
			"nothing was changed on that host; check the ssh login. To install on a new host, run {}",
			problem.Here("secgossip install PACKAGES --via HOST"))
	case f.identity.Cluster != want.Cluster:
		return problem.New(fmt.Errorf("%w: the host belongs to another cluster", session.ErrUsage),
			"nothing was changed on that host; check the ssh login, and that --home points to the right cluster")
	case f.identity.Node != want.Node:
		return problem.New(
			fmt.Errorf("%w: the host is enrolled as %.64q, not %s", session.ErrUsage, f.identity.Node, want.Node),
			"nothing was changed on that host; check the host name and the ssh login")
	}
	return nil
}

// checkRestart returns an error if a restart of the service would end a working agent.
func (f facts) checkRestart() error {
	if f.startObstacle == "" || f.state == stateManual {
		return nil
	}
	return problem.New(errors.New("installing would restart the agent, but it would not start again"),
		"nothing was changed on that host, whose agent reports {}. Correct that file and run the command again. "+
			"To install without starting the agent, first run {} on that host",
		fmt.Sprintf("%.500q", f.startObstacle), problem.OnOther("systemctl stop secgossip"))
}

// checkCanInstall returns an error if the host must not or cannot take the package.
func (f facts) checkCanInstall(p packageFile) error {
	const useImage = "run the container image on that host"
	switch {
	case f.isHeld:
		return problem.New(fmt.Errorf("%w, because secgossip is on hold", ErrPolicy),
			"nothing was changed on that host; to release the hold, run {} there",
			problem.OnOther("apt-mark unhold secgossip"))
	case p.form == "tar" && f.isLocalReadOnly:
		return problem.New(errors.New("/usr/local is read-only"), "nothing was changed on that host; "+useImage)
	case p.form == "tar" || !f.isUsrReadOnly:
		return nil
	}
	err := errors.New("/usr is read-only")
	if f.form != "" || f.isLocalReadOnly {
		return problem.New(err, "nothing was changed on that host; make /usr writable, or "+useImage)
	}
	return problem.New(err, "nothing was changed on that host; {}, or "+useImage, p.suggestArchive())
}

// newSignatureError returns the error for a host whose rpm has refused the unsigned package.
func (f facts) newSignatureError(p packageFile) error {
	err := fmt.Errorf("%w, because rpm requires a signature", ErrPolicy)
	if f.form == "" {
		return problem.New(err, "nothing was changed on that host; {}", p.suggestArchive())
	}
	return problem.New(err, "nothing was changed on that host; to make an exception, run {}, and then {} on the host",
		problem.Here("scp {1} HOST:", p.path),
		problem.OnOther("sudo rpm --upgrade --force --nosignature {1}", filepath.Base(p.path)))
}

// suggestArchive returns the step that installs the tar archive in the place of a deb or an rpm.
func (p packageFile) suggestArchive() problem.Fix {
	archive := strings.TrimSuffix(p.path, p.form) + "tar.gz"
	return problem.Do("install the tar archive with {}", problem.Here("secgossip install {1} --via HOST", archive))
}
