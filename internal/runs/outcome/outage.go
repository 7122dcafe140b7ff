package outcome

import "time"

// OutageTolerance is how much longer than its --ttl a queued event outlasts an outage of the agent. After a crash, the
// agent knows the beginning of the outage only roughly.
const OutageTolerance = 2 * time.Minute
