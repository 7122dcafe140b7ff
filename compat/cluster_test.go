// Package compat tests that unmodified Serf clients can call a secgossip agent through `secgossip
// serf-proxy`.
//
// It is a separate module, so that Serf's dependencies stay out of the product's go.sum.
package compat

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

var program lab.Binary

func TestMain(m *testing.M) {
	// lab.Binary builds the program of the module in the working directory.
	if err := os.Chdir(".."); err != nil {
		panic(err)
	}
	os.Exit(program.Run(m))
}

func TestClientsOfSerf(t *testing.T) {
	c := start(t)
	t.Run("command", c.testCommand)
	t.Run("package", c.testPackage) // must be last, because the agent leaves
}

// cluster holds two agents and a proxy for the first agent.
type cluster struct {
	*lab.Lab
	nodes []*lab.Node
	proxy string // listen address of the proxy
}

// start starts the cluster for a test. The agents have a handler that answers the query "load".
func start(t *testing.T) *cluster {
	c := &cluster{Lab: program.ForTest(t, "compat")}
	check(t, c.WriteProgram("load", "#!/bin/sh\necho 0.5\n"))
	check(t, c.Init(t.Context(), "compat", "web-1"))
	check(t, c.IssueNode(t.Context(), "web-1", "web-2"))
	for i, name := range []string{"web-1", "web-2"} {
		node := &lab.Node{Name: name, Flags: []string{"--profile", "local", "--event-handler", "query:load=" + c.Program("load"), "--tag", "role=web"}}
		if i > 0 {
			node.Flags = append(node.Flags, "--retry-join", c.nodes[0].Gossip)
		}
		check(t, c.Start(t.Context(), node))
		c.nodes = append(c.nodes, node)
	}
	check(t, c.AwaitAlive(t.Context(), "web-1", c.nodes))
	c.proxy = c.startProxy(t, "--allow", "all")
	return c
}

// startProxy runs a proxy for the first agent until the test ends, and returns its address.
func (c *cluster) startProxy(t *testing.T, flags ...string) (addr string) {
	t.Helper()
	args := []string{"--home", c.PathOf("web-1"), "--rpc-addr", c.nodes[0].RPC, "--json", "serf-proxy", "--listen", "127.0.0.1:0"}
	proxy := exec.Command(c.Bin, append(args, flags...)...)
	proxy.Stderr = t.Output()
	said, err := proxy.StdoutPipe()
	check(t, err)
	check(t, proxy.Start())
	t.Cleanup(func() {
		check(t, proxy.Process.Signal(os.Interrupt))
		check(t, proxy.Wait())
	})
	var view struct{ Listen string }
	check(t, json.NewDecoder(said).Decode(&view))
	return view.Listen
}

// buildSerf builds the real Serf command and returns its path.
func (c *cluster) buildSerf(t *testing.T) (path string) {
	t.Helper()
	path = filepath.Join(c.Path, "genuine", "serf")
	said, err := exec.CommandContext(t.Context(), "go", "-C", "compat", "build", "-buildvcs=false", "-o", path, "github.com/hashicorp/serf/cmd/serf").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, said)
	}
	return path
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
