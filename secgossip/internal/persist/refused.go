package persist

import "errors"

// Why a node does not take what a client hands it. Events, queries and removals have these
// errors in common; the texts are those of events.
var (
	// ErrBusy says that events come faster than this node can take them in. The event was
	// not accepted; firing it again later is safe.
	ErrBusy = errors.New("too many events at once; try again")

	// ErrDuplicate says that this very event is in the journal.
	ErrDuplicate = errors.New("event was accepted before")

	// ErrStale says that an event was issued before the journal began, so that nobody knows
	// whether it was accepted: the journal is in memory, or was lost or damaged.
	ErrStale = errors.New("event was fired before this node began its journal, which does not say whether it was accepted; fire another")

	// ErrPunctuation says that a member would refuse an event or query for its name: its version of the protocol is older.
	ErrPunctuation = errors.New("a member of an older version refuses ':' and '@' in the name of an event or query, and in a grant of its client; `secgossip status` says which")

	// ErrNotYours says that a client handed in an event that another one signed.
	ErrNotYours = errors.New("event was signed by another client")

	// ErrTooLarge says that an event does not fit one datagram.
	ErrTooLarge = errors.New("event is too large")
)
