package handler

// checkClient returns the result of Config.Permit. It returns nil for an event that has no client.
func (w *worker) checkClient(e Event) error {
	if w.config.Permit == nil || !e.Kind.carriesNameAndPayload() {
		return nil
	}
	return w.config.Permit(e)
}

// checkRequesters returns nil if Config.Permit still accepts the client of at least one requester. Otherwise
// it returns the error for the last requester.
func checkRequesters(requesters []*actionRequests) (refusal error) {
	for _, requester := range requesters {
		if refusal = requester.checkClient(); refusal == nil {
			break
		}
	}
	return refusal
}
