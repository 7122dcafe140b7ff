// Package local describes the local node to its parts.
package local

import (
	"crypto"
	"crypto/ed25519"
	"log/slog"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Self holds the identity, the logger and the clock that the parts of a node share. Their configurations embed it.
type Self struct {
	Name       pki.Name
	SigningKey crypto.Signer
	Cluster    pki.ClusterID
	Logger     *slog.Logger
	Now        func() time.Time // returns the time of this host, which may differ from the cluster time
}

// Key returns the Ed25519 public key of the node.
func (s Self) Key() [32]byte { return [32]byte(s.SigningKey.Public().(ed25519.PublicKey)) }
