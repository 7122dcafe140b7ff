package homedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/parse/textfile"
	"github.com/secgossip/secgossip/internal/problem"
)

// The file client/further-agents lists the fallback agents that a client calls if its first agent fails. Each
// line is NODE@HOST:PORT. The file client/rpc-addr holds only the first agent.

// MaxClientAgents is the maximum number of agents of one client. Each command connects to all of them.
const MaxClientAgents = 8

// String returns the agent in the format of ParseAgent.
func (a Agent) String() string {
	if a.Node == "" {
		return a.Addr
	}
	return a.Node + "@" + a.Addr
}

// ParseAgents parses a comma-separated list of agents. It ignores a repeated address.
//
// Threat K19: all agents except the first need a node name. The client may first call such an address much
// later, when an attacker controls the address.
func ParseAgents(text string) (agents []Agent, err error) {
	for i, item := range strings.Split(text, ",") {
		agent, err := ParseAgent(item)
		if err != nil {
			return nil, err
		}
		if i > 0 && agent.Node == "" {
			return nil, fmt.Errorf("RPC address %q: expected NODE@HOST:PORT for each additional agent", item)
		}
		if !slices.ContainsFunc(agents, func(a Agent) bool { return a.Addr == agent.Addr }) {
			agents = append(agents, agent)
		}
	}
	if len(agents) > MaxClientAgents {
		return nil, fmt.Errorf("too many agents: got %d, but a client can have at most %d",
			len(agents), MaxClientAgents)
	}
	return agents, nil
}

// WithFurtherAgents returns the argument first, followed by the client's fallback agents, in the format of
// ParseAgents. If there is an error, the list contains only first.
func WithFurtherAgents(c *Client, first string) (string, error) {
	if c.home == "" { // the client was not loaded from a home
		return first, nil
	}
	file := c.home.filePath(fileFurtherAgents)
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return first, nil
	}
	if err == nil {
		text, err = textfile.Decode(text)
	}
	all := []string{first}
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		all = append(all, strings.Fields(line)...)
	}
	list := strings.Join(all, ",")
	if err == nil {
		_, err = ParseAgents(list)
	}
	if err != nil {
		return first, problem.New(fmt.Errorf("%s: %w", file, err), "correct that file, or delete it")
	}
	return list, nil
}

// StoreFurtherAgents replaces the further agents of a client.
func StoreFurtherAgents(c *Client, further []Agent) error {
	return c.home.Client().replaceClientFiles(formatFurtherAgents(further))
}

// StoreAllAgents replaces the first agent of a client and its further agents.
func StoreAllAgents(c *Client, first Agent, further []Agent) error {
	if err := StoreAgent(c, first); err != nil {
		return err
	}
	address := disk.File{Name: path.Base(fileClientRPC), Content: []byte(first.Addr + "\n")}
	return c.home.Client().replaceClientFiles(address, formatFurtherAgents(further))
}

func (cd ClientDir) replaceClientFiles(files ...disk.File) error {
	if err := checkCanReplace(cd.home.filePath(fileFurtherAgents)); err != nil {
		return err
	}
	return disk.Transact(cd.home.clientFolder(), func() ([]disk.File, error) { return files, nil })
}

func formatFurtherAgents(agents []Agent) disk.File {
	file := disk.File{Name: path.Base(fileFurtherAgents), Content: []byte{}}
	for _, agent := range agents {
		file.Content = fmt.Appendln(file.Content, agent)
	}
	return file
}
