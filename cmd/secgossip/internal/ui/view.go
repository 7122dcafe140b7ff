package ui

import (
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
)

// View holds the state of the cluster that the page shows. Each list has a note with the reason why it is unknown or
// incomplete. An empty list without a note means that no such item exists.
type View struct {
	Cluster string    `json:"cluster"`
	Node    string    `json:"node"`          // host of the agent that answers
	SeenAt  time.Time `json:"seen,omitzero"` // time of the agent's last answer
	Failure string    `json:"failure"`       // why the agent does not answer; usually empty
	CanFire bool      `json:"can_fire"`

	Problems  []Problem `json:"problems"`   // the most urgent first
	Hosts     []Host    `json:"hosts"`      // hosts with problems first
	HostsNote string    `json:"hosts_note"` // why Hosts, Problems and Authorities are missing

	Values      []Release         `json:"values"`
	ValuesNote  string            `json:"values_note"`
	Changes     []activity.Change `json:"changes"` // newest first; their runs have the most urgent first
	ChangesNote string            `json:"changes_note"`

	Key         Key         `json:"key"`
	Authorities []Authority `json:"authorities"`
	Log         []string    `json:"log"` // warnings of the agent, newest first
	LogNote     string      `json:"log_note"`
	Commands    Commands    `json:"commands"`
}

// Commands holds the texts that the page formats as commands. They mark each command with backticks.
type Commands struct {
	Set   string `json:"set"`
	Event string `json:"event"`
}

// Release is a stored value, with the way back after a failed rollout.
type Release struct {
	activity.Value
	FailedChange string `json:"failed_change"` // ID of the latest change that has left a host in a failed state
	Advice       string `json:"advice"`        // marks each command with backticks; empty without FailedChange
}

// Key describes the gossip key that the agent uses.
type Key struct {
	Epoch            uint64    `json:"epoch"` // number of the key; 0 if the agent has no key yet
	CreatedAt        time.Time `json:"created"`
	Keeper           string    `json:"keeper"`      // the keeper that rotates gossip keys
	HostCount        int       `json:"hosts"`       // number of hosts that should use the key
	UnconfirmedNodes []string  `json:"unconfirmed"` // hosts that are not known to use the key
	Note             string    `json:"note"`        // why the other fields are missing
}

// Problem is a warning or an advice of `secgossip status`. A member may have written its texts.
type Problem struct {
	What     string    `json:"what"`
	Next     string    `json:"next"`
	Rollback string    `json:"rollback"` // the console's own command in Next, with backticks; may be empty
	Nodes    []string  `json:"nodes"`
	Since    time.Time `json:"since,omitzero"`
	IsAdvice bool      `json:"advice"`
}

// Host is a member of the cluster.
type Host struct {
	Name       string            `json:"name"`
	Status     string            `json:"status"` // as in `secgossip members`
	Detail     string            `json:"detail"` // longer description of Status
	Since      time.Time         `json:"since,omitzero"`
	IsExpected bool              `json:"expected"` // false if the host has left for good
	IsFlapping bool              `json:"flapping"`
	IsKeeper   bool              `json:"keeper"`
	Address    string            `json:"address"`
	Path       string            `json:"path"`
	RTT        *float64          `json:"rtt_s"`
	Tags       map[string]string `json:"tags"`
	Version    string            `json:"version"`
	Epoch      uint64            `json:"epoch"`
	Key        string            `json:"key"`
	ExpiresAt  time.Time         `json:"until,omitzero"` // expiry of the certificate
	IsOverdue  bool              `json:"overdue"`
	Place      *Place            `json:"place"` // nil if the host has no network coordinate
}

// Authority is a certificate authority of the cluster.
type Authority struct {
	Name      string    `json:"name"`
	Class     string    `json:"class"`
	ExpiresAt time.Time `json:"until"`
	IsOverdue bool      `json:"overdue"`
	IsEvicted bool      `json:"evicted"`
}

// Run is one run of a handler on one host, with its output.
type Run struct {
	ID       string         `json:"id"` // ID of the value or the event; empty for a member event
	Title    string         `json:"title"`
	Client   string         `json:"client"`
	Begin    time.Time      `json:"begin"`
	Seconds  float64        `json:"seconds"` // 0 if the duration is not known
	State    activity.State `json:"state"`
	Reason   string         `json:"reason"`
	Outputs  []Output       `json:"outputs"`
	Notes    []string       `json:"notes"`
	IsHidden bool           `json:"hidden"` // the client may not read the output
}

// Output is the text that a run has written to one stream.
type Output struct {
	Source string `json:"source"`
	Text   string `json:"text"`
}

// Table is a list on the page Security, or in the view of a host.
type Table struct {
	Title   string     `json:"title"`
	Columns []string   `json:"columns"`
	Rows    [][]string `json:"rows"`
	Note    string     `json:"note"` // why the list is missing or incomplete
}

// AddRow appends a row, which has one cell for each column.
func (t *Table) AddRow(cells ...string) { t.Rows = append(t.Rows, cells) }
