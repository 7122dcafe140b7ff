// Package firstkeeper creates a cluster for tests of real agents. `secgossip init` needs a second of processor time to
// encrypt the root key. This package uses the lowest cost that a root key may have.
package firstkeeper

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/pki"
)

// passphrase protects each root key.
const passphrase = "correct horse battery staple"

// Create creates the same home as `secgossip init`, and returns the passphrase of the root key. The keeper has the
// name of the folder.
func Create(t testing.TB, cluster, folder string) string {
	t.Helper()
	if err := create(t.Context(), cluster, filepath.Base(folder), folder, "127.0.0.1:7373"); err != nil {
		t.Fatal(err)
	}
	return passphrase + "\n"
}

func create(ctx context.Context, cluster, node, folder, rpcAddr string) error {
	return homedir.Home(folder).Init(ctx, homedir.InitRequest{
		Cluster: pki.Name(cluster), Node: pki.Name(node), RPCAddr: rpcAddr,
		Passphrase: []byte(passphrase), WorkFactor: 15,
	}, time.Now())
}
