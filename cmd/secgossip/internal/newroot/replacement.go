package newroot

import (
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/rootkey"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/trustlist"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// ReplacedRootText is the warning for a backup of a root key that has a successor.
const ReplacedRootText = "this home's root key was replaced, and no longer controls the cluster. " +
	"Back up the home that has the new root key"

// NewReplacement returns the procedure that replaces a stolen root key, with its progress and warnings on stderr.
func NewReplacement(e *cli.Env, home homedir.Home) trustlist.Replacement {
	return trustlist.Replacement{
		Home: home, WorkFactor: e.WorkFactor, AfterStep: e.AfterStep,
		Rotation: rootkey.Rotation{Warn: e.Warn, OnProgress: NewProgress(e)},
	}
}

// ViewOfReplacement returns the output for a result, or nil without a result.
func ViewOfReplacement(result *trustlist.RootResult) *View {
	if result == nil {
		return nil
	}
	view := NewView(result.Trust, result.Members, result.Missing)
	if result.IsEarlier {
		return view.MarkUnchanged(NoNewKeySummary)
	}
	return view
}
