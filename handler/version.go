package handler

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/secgossip/secgossip/internal/private"
)

// readVersion returns a fingerprint of the handler's settings and program file. It identifies failures from
// before a change, which the change may have fixed.
func (s Spec) readVersion() string {
	hash := sha256.New()
	_ = json.NewEncoder(hash).Encode(s)                       // a Spec holds only texts and numbers
	if actions := private.Get(s).WithUser; len(actions) > 0 { // other fingerprints must survive an upgrade
		_ = json.NewEncoder(hash).Encode(actions)
	}
	path := s.Program
	if s.isAction() {
		path = findFirstWord(s.Settings.Actions[private.Get(s).Direct]).text
	} else if s.Shell {
		path, _, _ = strings.Cut(path, " ")
	}
	if info, err := os.Stat(path); err == nil && filepath.IsAbs(path) {
		fmt.Fprint(hash, info.Size(), info.ModTime().UnixNano())
	}
	return hex.EncodeToString(hash.Sum(nil)[:8])
}
