package rpc

// HasAnswered reports whether the agent with this index in Agents has answered its latest probe.
func (f *Failover) HasAnswered(index int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.agents[index].probe
	if p == nil {
		return false
	}
	err := p.result()
	return err == nil || isLastResort(err)
}
