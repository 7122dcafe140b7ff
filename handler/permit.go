package handler

// checkClient returns the result of checkSigner, and then of Config.Permit if the event has a client.
func (w *worker) checkClient(e Event) error {
	if err := w.checkSigner(e); err != nil {
		return err
	}
	if w.config.Permit == nil || !e.Kind.carriesNameAndPayload() {
		return nil
	}
	return w.config.Permit(e)
}

// checkRequesters returns nil if Config.Permit still accepts the client of at least one requester. Otherwise
// it returns the error for the last requester.
func checkRequesters(requesters []*actionRequests) (refusal error) {
	for _, requester := range requesters {
		refusal = requester.checkClient()
		if refusal == nil {
			break
		}
	}
	return refusal
}
