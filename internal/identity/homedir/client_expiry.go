package homedir

import (
	"path/filepath"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/rpcauth"
)

// ApplyRenewals sets NotAfter of each token that another keeper has renewed. Keepers exchange the expiry times in their
// lists of enrollments, but not the tokens. ApplyRenewals changes nothing if this host has no readable list.
func (h Home) ApplyRenewals(dir StateDir, tokens []*rpcauth.Token) {
	trust, err := h.loadTrust()
	if err != nil {
		return
	}
	book, _ := enrollments.Open(filepath.Join(dir.Runner(), "enrollments"), trust.Cluster()) // empty after an error
	all := book.All()
	for _, token := range tokens {
		own := enrollments.FromToken(token)
		for _, known := range all.FindByName(own.Kind, own.Name) {
			if known.Key == own.Key && known.End > own.End && !token.IsFinal() {
				token.NotAfter = time.Unix(known.End, 0).UTC()
			}
		}
	}
}
