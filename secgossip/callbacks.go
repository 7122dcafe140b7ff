package secgossip

// Callbacks is an Observer that consists of functions. Each function may be nil. The rules of Observer apply.
type Callbacks struct {
	// OnMember receives each change of a member. Observer lists the kinds.
	OnMember func(kind string, m Member)

	// OnEvent receives each event that is addressed to this node.
	OnEvent func(Event)

	// OnQuery receives each query that is addressed to this node. Reply with q.Respond or q.Decline. If OnQuery is
	// nil, the node declines all queries.
	OnQuery func(q Query)
}

// MemberEvent calls OnMember.
func (c Callbacks) MemberEvent(kind string, m Member) {
	if c.OnMember != nil {
		c.OnMember(kind, m)
	}
}

// EpochEvent does nothing.
func (Callbacks) EpochEvent(EpochEvent) {}

// UserEvent calls OnEvent.
func (c Callbacks) UserEvent(e Event) {
	if c.OnEvent != nil {
		c.OnEvent(e)
	}
}

// Query calls OnQuery, or declines the query if OnQuery is nil.
func (c Callbacks) Query(q Query) {
	if c.OnQuery != nil {
		c.OnQuery(q)
	} else if q.Decline != nil {
		_ = q.Decline() // fails only if the query has ended
	}
}
