package handler

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// readVersion returns a fingerprint of the handler's settings and program file. It identifies failures from
// before a change, which the change may have fixed.
func (s Spec) readVersion() string {
	hash := sha256.New()
	_ = json.NewEncoder(hash).Encode(s)                       // a Spec holds only texts and numbers
	if actions := s.AgentActions.WithUser; len(actions) > 0 { // other fingerprints must survive an upgrade
		_ = json.NewEncoder(hash).Encode(actions)
	}
	path := s.Program
	if s.isAction() {
		path = findFirstWord(s.Settings.Actions[s.AgentActions.Direct]).text
	} else if s.Shell {
		path, _, _ = strings.Cut(path, " ")
	}
	if info, err := os.Stat(path); err == nil && filepath.IsAbs(path) {
		fmt.Fprint(hash, info.Size(), info.ModTime().UnixNano())
	}
	return hex.EncodeToString(hash.Sum(nil)[:8])
}
