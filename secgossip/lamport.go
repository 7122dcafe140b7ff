package secgossip

// EventTime returns the lowest Lamport time that a new event should use.
func (n *Node) EventTime() uint64 { return n.clocks.Times().Event }

// QueryTime returns the lowest Lamport time that a new query should use.
func (n *Node) QueryTime() uint64 { return n.clocks.Times().Query }
