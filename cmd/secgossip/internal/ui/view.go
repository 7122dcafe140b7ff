package ui

import (
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
)

// View holds the state of the cluster that the page shows. Each list has a note with the reason why it is unknown or
// incomplete. An empty list without a note means that no such item exists.
type View struct {
	Cluster string    `json:"cluster"`
	Node    string    `json:"node"`          // host of the agent that answers
	SeenAt  time.Time `json:"seen,omitzero"` // time of the agent's last answer
	Age     float64   `json:"age_s"`         // of that answer; the browser may have another clock
	Failure string    `json:"failure"`       // why the agent does not answer; usually empty
	CanFire bool      `json:"can_fire"`

	Problems  []Problem `json:"problems"`   // the most urgent first
	Hosts     []Host    `json:"hosts"`      // hosts with problems first
	HostsNote string    `json:"hosts_note"` // why Hosts, Problems and Authorities are missing

	Values      []Value          `json:"values"`
	ValuesNote  string           `json:"values_note"`
	Changes     []cluster.Change `json:"changes"` // newest first
	ChangesNote string           `json:"changes_note"`

	Key         Key         `json:"key"`
	Authorities []Authority `json:"authorities"`
	Log         []string    `json:"log"` // warnings of the agent, newest first
	LogNote     string      `json:"log_note"`
}

// Value is a stored value with the table of `secgossip get NAME`.
type Value struct {
	Name      string      `json:"name"`
	Text      string      `json:"value"`
	Client    string      `json:"set_by"`
	Time      time.Time   `json:"set_at"`
	IsRevoked bool        `json:"client_evicted"`
	State     string      `json:"state"`  // the most urgent state of the hosts
	Result    string      `json:"result"` // a phrase for all hosts
	Hosts     []HostState `json:"hosts"`
}

// HostState is the verdict on one host for an event, a value or a job. Lists have the most urgent host first.
type HostState struct {
	Node   string `json:"node"`
	State  string `json:"state"`
	Detail string `json:"detail"`
	Runs   string `json:"runs,omitempty"` // the text that the host runs for a value

	// For a job, the verdict may belong to a run or to the value with a name.
	Run   JobRun `json:"run,omitzero"`
	Value string `json:"value,omitempty"`
}

// Event is the result of `secgossip handlers outcome`, with the runs of the event.
type Event struct {
	Name      string      `json:"name"`
	State     string      `json:"state"` // empty if no host has a record
	Result    string      `json:"result"`
	MayBeStep bool        `json:"may_be_step"` // see cluster.Outcome
	Hosts     []HostState `json:"hosts"`
	RunList
}

// RunList is the result of `secgossip handlers runs NAME`, newest first.
type RunList struct {
	Runs []JobRun `json:"runs"`
	Note string   `json:"note"` // why Runs is incomplete
}

// JobRun is a cluster.JobRun with escaped texts.
type JobRun struct {
	cluster.JobRun
	Text string `json:"text"` // the result with its reason
	Took string `json:"took"`
}

// JobList holds each job with its latest results, failures first.
type JobList struct {
	Jobs []Job  `json:"jobs"`
	Note string `json:"note"` // why Jobs is incomplete
}

// Job holds the verdict of each host for a job.
type Job struct {
	Name   string      `json:"name"`
	Time   time.Time   `json:"time,omitzero"` // of the latest run
	State  string      `json:"state"`         // empty without a run
	Result string      `json:"result"`
	Hosts  []HostState `json:"hosts"`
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

// Run holds the output of one run on one host. The verdict is in its JobRun.
type Run struct {
	ID       string    `json:"id"` // ID of the value or the event; empty for a member event
	Job      string    `json:"job"`
	Title    string    `json:"title"` // the event with its payload
	Begin    time.Time `json:"begin"`
	Result   string    `json:"result"` // as in `secgossip handlers runs`, such as "exit 1"
	IsActive bool      `json:"active"`
	Outputs  []Output  `json:"outputs"`
	Notes    []string  `json:"notes"`
	IsHidden bool      `json:"hidden"` // the client may not read the output
}

// Output is the text that a run has written to one stream.
type Output struct {
	Source string `json:"source"`
	Text   string `json:"text"`
}

// Table is a list on the page Security.
type Table struct {
	Title   string     `json:"title"`
	Columns []string   `json:"columns"`
	Rows    [][]string `json:"rows"`
	Note    string     `json:"note"` // why the list is missing or incomplete
}

// AddRow appends a row, which has one cell for each column.
func (t *Table) AddRow(cells ...string) { t.Rows = append(t.Rows, cells) }
