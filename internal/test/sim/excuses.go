//go:build linux

package sim

// excuse is the reason why a check does not apply, or "" if the check applies. It names a page of the manual, and
// quotes the sentence that allows the behaviour. A test looks each sentence up.
type excuse string

const (
	agentIsOff     excuse = "commands.md: no agent of this cluster answers, or it stopped during its answer"
	userInterrupts excuse = "deploy.md: If the command is interrupted, it starts no further host."
	notHealedYet   excuse = "networks.md: Until then, commands may report the affected hosts as not reached"
	notJoinedYet   excuse = "troubleshooting.md: A host that has never joined tries again after `retry-interval`."
	certExpired    excuse = "troubleshooting.md: A host with an expired certificate asks for a new one every minute."
	diskIsSlow     excuse = "networks.md: A very slow disk counts as a fault"
	clockIsWrong   excuse = "getting-started.md: The clocks of all hosts must agree within 2 minutes."
	diskIsFull     excuse = "configuration.md: It refuses the events, tags and gossip keys that it cannot store."
	stateIsLost    excuse = "configuration.md: Without it, events of the last 2 minutes may run again"
	noLiveKeeper   excuse = "hosts.md: Without a live keeper, the cluster keeps working, but you cannot invite"
	hostEvicted    excuse = "emergency.md: Within a second, the other hosts refuse its keys"
	clientEvicted  excuse = "emergency.md: Every host listed as `confirmed` now refuses alice"
	issuerEvicted  excuse = "evict.md: so it lists their hosts only after the renewal."
	signerRevoked  excuse = "identities.md: **Signatures of a revoked issuer** are refused, whenever they were created."
	hostForgotten  excuse = "hosts.md: `status` warns for up to 30 days"
	stopLastsLong  excuse = "identities.md: is expected back. After 10 minutes it counts as failed."
	eventExpired   excuse = "events.md: Events expire after 5 minutes."
	eventHeldUp    excuse = "events.md: for a missing event or payload, and then continues without it."
	payloadIsLate  excuse = "delivery.md: The event itself is delivered when its payload arrives."
	eventReplaced  excuse = "events.md: A replaced event counts as `not run`."
	jobIsStopped   excuse = "events.md: a stopped run is `stopped`, and a removed event is `not run`."
	originIsLost   excuse = "events.md: An agent may confirm an event and fail before any other host has it."
	tagsAreLarge   excuse = "jobs.md: a host's tags or address changed, or its large tags arrived"
	runIsRepeated  excuse = "events.md: The agent retries a failed or interrupted run"
	programChanged excuse = "events.md: A handler's changed program path or command line runs for the value again"
	numberIsLower  excuse = "identities.md: It prefers the highest number"
	lamportIsAhead excuse = "events.md: an event through a host with a fast clock can win for up to 4 minutes."
	valueEnded     excuse = "threats.md: `evict` and `status` name the other values, which a client must set again."
	stepHostIsLost excuse = "events.md: A rollout stops if the host of the current step is lost."
)

// onlyIf returns the excuse if its condition holds, and otherwise no excuse. cmp.Or combines several results.
func (e excuse) onlyIf(isMet bool) excuse {
	if isMet {
		return e
	}
	return ""
}
