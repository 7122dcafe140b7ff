package reconcile

// These states summarize the runs of a host's handlers for one value. The host reports them in the RPC.
const (
	StateDone      = "done"       // all handlers have completed the value
	StateRunning   = "running"    // a handler runs or waits for its turn
	StateFailed    = "failed"     // a handler has failed or cannot run, and is tried again
	StateNotRun    = "not run"    // the host refuses the value, or has completed a later event
	StateStarting  = "starting"   // the host has not yet compared its values with other hosts
	StateNoHandler = "no handler" // no handler of the host matches the value
)

// MaxOutputHosts is the maximum number of hosts that one query may ask for the output of their runs.
const MaxOutputHosts = 8
