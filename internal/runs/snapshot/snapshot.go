// Package snapshot defines the file from which a handler reads the state of the cluster without network
// access, keys or settings. The runner writes a Snapshot for each run. Inside a run, the commands `members`
// and `info` load it with Read.
package snapshot

import (
	"encoding/json"
	"fmt"
	"os"
)

// Snapshot is the content of the file. Members has the format of `secgossip members --json`. Info is a subset
// of `secgossip info --json`.
type Snapshot struct {
	Members []Member                     `json:"members"`
	Info    map[string]map[string]string `json:"info"`
}

// Member is one member of the cluster, as of the latest member event about it.
type Member struct {
	Name   string            `json:"name"`
	Addr   string            `json:"addr"`
	Port   uint16            `json:"port"`
	Status string            `json:"status"`
	State  string            `json:"state,omitempty"`
	Tags   map[string]string `json:"tags"`
}

// Read reads the file at path.
func Read(path string) (s Snapshot, err error) {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil {
		return Snapshot{}, fmt.Errorf("reading the cluster snapshot of this run: %w", err)
	}
	return s, nil
}
