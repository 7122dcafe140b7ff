package home

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// A client calls the node that it means, and no other member that answers at the address. Its home says in
// client/agents which node that is, in a line for each address. In client/state are the revocations that agents
// have shown.

// Agent is a line of client/agents.
type Agent struct {
	Addr string // HOST:PORT
	Node string // its name, or a pattern such as web-* for an address that leads to several; empty: not known

	// Revocations is the state that the agent last showed: see rpc.RevocationsHeader.
	Revocations string
}

// maxAgents is how many addresses a client remembers: the latest.
const maxAgents = 1000

// ParseAgent reads HOST:PORT or, to say which node is meant there, NODE@HOST:PORT.
func ParseAgent(text string) (Agent, error) {
	node, addr, named := strings.Cut(text, "@")
	if !named {
		node, addr = "", text
	}
	_, _, err := net.SplitHostPort(addr)
	if err == nil {
		_, err = url.Parse("https://" + addr) // as it is used: a port by number, no control characters
	}
	if err != nil || strings.Contains(addr, "@") {
		return Agent{}, fmt.Errorf("RPC address %q: want HOST:PORT", text)
	}
	if _, err := pki.ParseName(strings.NewReplacer("*", "x", "?", "x").Replace(node)); named && err != nil {
		return Agent{}, fmt.Errorf("RPC address %q: want NODE@HOST:PORT: %w", text, err)
	}
	return Agent{Addr: addr, Node: node}, nil
}

// MatchesNode reports whether the client means the node of a name.
func (a Agent) MatchesNode(node string) bool {
	fits, err := path.Match(a.Node, node)
	return a.Node == "" || err == nil && fits
}

func (a Agent) formatLine() string {
	return strings.TrimSpace(strings.Join([]string{a.Addr, a.Node, a.Revocations}, " "))
}

// AgentAt returns what a client knows of the agent at an address.
func AgentAt(c *Client, addr string) Agent {
	if c.home == "" { // somebody else has put the client together
		return Agent{Addr: addr}
	}
	for _, line := range c.home.agentLines() {
		if fields := append(strings.Fields(line), "", ""); fields[0] == addr {
			return Agent{addr, fields[1], fields[2]}
		}
	}
	return Agent{Addr: addr}
}

// StoreAgent writes that down. The error says why it cannot: the home may be read-only.
func StoreAgent(c *Client, a Agent) error {
	if c.home == "" {
		return nil
	}
	if err := checkCanReplace(c.home.filePath(fileClientAgents)); err != nil {
		return err
	}
	return disk.Transact(c.home.clientFolder(), func() ([]disk.File, error) {
		lines := slices.DeleteFunc(c.home.agentLines(), func(line string) bool { return strings.HasPrefix(line+" ", a.Addr+" ") })
		lines = append(lines[max(0, len(lines)-maxAgents+1):], a.formatLine())
		return []disk.File{{Name: path.Base(fileClientAgents), Content: []byte(strings.Join(lines, "\n") + "\n")}}, nil
	})
}

func (h Home) agentLines() []string {
	text, err := h.readText(fileClientAgents)
	if err != nil || text == "" {
		return nil // no agent is known
	}
	return strings.Split(text, "\n")
}

// StoreRevocations has a client refuse the nodes that were revoked, by what an agent shows: pairs of revocation and
// credential, and the certificates of the issuers of these. It holds for this client even if it cannot be written
// down, which the error says.
func StoreRevocations(c *Client, issuers, revocations [][]byte) error {
	if c.home == "" {
		c.revoked = secgossip.OpenRevocationList("", c.Trust)
		return c.revoked.Update(issuers, revocations)
	}
	return errors.Join(os.MkdirAll(c.home.filePath(dirClientState), 0o700), c.revoked.Update(issuers, revocations))
}

// LocalNodeName returns the name of the node in the home of a client; empty if there is none.
func LocalNodeName(c *Client) string {
	chain, err := c.home.readNodeFile(fileNodeCert)
	if err != nil {
		return ""
	}
	certs, err := pki.ParseCertificates(chain)
	if err != nil {
		return ""
	}
	return certs[0].Subject.CommonName
}

// writeAgent writes where the agent of a new client is, and which node that is if the address says so.
func (h Home) writeAgent(address string) error {
	if address == "" {
		return nil
	}
	agent, err := ParseAgent(address)
	if err != nil {
		return err
	}
	err = h.writeFile(fileClientRPC, []byte(agent.Addr+"\n"), 0o644)
	if agent.Node != "" {
		err = errors.Join(err, h.writeFile(fileClientAgents, []byte(agent.formatLine()+"\n"), fs.FileMode(0o644)))
	}
	return err
}
