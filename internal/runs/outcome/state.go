package outcome

// State is the state of one job for one event. Reports and the records on disk contain these words.
type State string

// The states of a job that has not ended.
const (
	Queued   State = "queued"
	Requeued State = "requeued" // an idempotent job waits for its second and last attempt
	Begun    State = "begun"
)

// The final states.
const (
	Done        State = "done"
	Failed      State = "failed"
	Stopped     State = "stopped"     // a client or a later event has ended the run, or removed it from the queue
	Interrupted State = "interrupted" // the agent stopped after the start, and before it had stored the result
	Unknown     State = "unknown"     // the record of the start may be lost
	Unchecked   State = "unchecked"   // an action's command has succeeded, but systemd has not reported on the host

	Dropped State = "dropped" // the event was refused or replaced, or the queue was full
	Removed State = "removed" // the settings no longer have the job
	Expired State = "expired" // the event expired before it reached the host
	Stalled State = "stalled" // the host had accepted the event, and then its agent was down or stuck for too long
)

// IsWaiting reports whether a job in this state may start.
func (s State) IsWaiting() bool { return s == Queued || s == Requeued }

// IsOpen reports whether a job in this state has not ended.
func (s State) IsOpen() bool { return s.IsWaiting() || s == Begun }

// Refusal is the reason why a job has dropped an event, if the client must act on it.
// Reports and the records on disk contain these words.
type Refusal string

// The refusals.
const (
	RefusedSigner  Refusal = "signer"
	RefusedPayload Refusal = "payload"
	RefusedHosts   Refusal = "hosts"
	RefusedQueue   Refusal = "queue" // the queue was full
)
