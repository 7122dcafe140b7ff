package problem

// Problems of handlers. The texts contain no output of programs, because other hosts receive them.
var (
	HandlerCannotRun = declare(Declaration{
		Code: "handler-cannot-run", Severity: Critical, Kind: Handlers,
		Text:  "{1} is degraded: {2}",
		Cause: "its program cannot run, or is too slow",
		Fix: Do("fix this cause, and check the result on that host with {}; "+
			"the agent retries the handler automatically",
			Here("secgossip agent --check")),
	})
	HandlerMissing = HandlerCannotRun.withWording(Declaration{
		Fix: Do("put it there, or name a program that exists; the agent retries the handler automatically"),
	})
	HandlerTimeout = declare(Declaration{
		Code: "handler-timeout", Severity: Critical, Kind: Handlers,
		Text:  "{1} is degraded: {2}",
		Cause: "its program cannot run, or is too slow",
		Fix: Do("{} shows its output; make it faster, or allow it more time: `timeout` in its settings",
			Here("secgossip handlers runs")),
	})
	HandlerSlow = declare(Declaration{
		Code: "handler-slow", Severity: Critical, Kind: Handlers,
		Text:  "{1} is degraded: {2}",
		Cause: "its program cannot run, or is too slow",
		Fix:   Do("make it faster, or let more events wait: `queue` in its settings"),
	})
	HandlerDropped = declare(Declaration{
		Code: "handler-dropped", Severity: Warning, Kind: Handlers,
		Text:  "{1} dropped {2} events unhandled, the last at {3}",
		Cause: "more events came than it could handle",
		Fix: Do("make it faster, or let more events wait: `queue` in its settings. " +
			"This warning ends an hour after the last drop"),
	})
	HandlerFailed = declare(Declaration{
		Code: "handler-failed", Severity: Critical, Kind: Handlers,
		Text:  "{1} failed for {2}",
		Cause: "its program or an action ended with an exit code other than 0, or was killed",
		Fix: Do("{} shows its output; fire the event again after you have fixed the cause; "+
			"that ends this warning, which otherwise lasts a day",
			Here("secgossip handlers runs")),
	})
	HandlerFailedForValue = HandlerFailed.withWording(Declaration{
		Fix: Do("{} shows its output, and {} the text on each host; after a failed rollout, go back with {}; "+
			"otherwise fire the event again after you have fixed the cause. A successful run ends this warning",
			Here("secgossip handlers runs"), Here("secgossip get {3}"), Here(RollbackCommand("{3}"))),
	})
	HandlerChanged = declare(Declaration{
		Code: "handler-changed", Severity: Advice, Kind: Handlers,
		Text:  "{1} was changed after it failed for {2}",
		Cause: "the handler may work now, but it has not run for these events again",
		Fix:   Do("fire them again if they still matter. This advice ends then, or a day after the failure"),
	})
	HandlerIncomplete = declare(Declaration{
		Code: "handler-incomplete", Severity: Advice, Kind: Handlers,
		Text: "{1} may not have done all of its work for {2}",
		Cause: "it exited with 0 although it was refused something or left work to a background job, " +
			"or the agent ended during the run",
		Fix: Do("{} shows whether the run was cut short, or names what was refused, and the setting that allows it; "+
			"then fire the event again",
			Here("secgossip handlers runs")),
	})
	ActionInterrupted = HandlerIncomplete.withWording(Declaration{
		Cause: "the agent stopped first, so the action may still run or have finished",
		Fix: Do("it may still run or have finished, so check its effect before you fire the event again. " +
			"This advice clears with the next run, or after a day"),
	})
)

// Problems with events.
var (
	EventsExpired = declare(Declaration{
		Code: "events-expired", Severity: Warning, Kind: Events, Key: "expired events",
		Text:  "{1} expired while this host was down or cut off: {2}",
		Cause: "an event expires after 5 minutes unless the client sets another lifetime",
		Fix: Do("fire them again if they still matter. This warning ends then, " +
			"with a later value of that name, or after 3 days. `event --ttl` gives hosts more time"),
	})
	EventsLost = declare(Declaration{
		Code: "events-lost", Severity: Warning, Kind: Events, Key: "lost events",
		Text:  "{1} missing that no member has any more, accepted by other hosts: {2}",
		Cause: "this host was cut off for longer than members keep events, or the host that accepted them was lost",
		Fix:   Do("if this host should have run these events, fire them again. This warning ends after 3 days"),
	})
	EventLate = declare(Declaration{
		Code: "event-late", Severity: Warning, Kind: Handlers,
		Text:  "event {1} ({2}) came out of order, and ran after a later one",
		Cause: "the network delayed the event, so this host may have an older state than the other hosts",
		Fix: Do("if the order matters, fire the latest event of that name again. " +
			"This warning ends with the next run for that name, or after a day"),
	})
)

// Problems with values. The texts omit the content of the value, because only some clients may read it.
var (
	ValueFailed = declare(Declaration{
		Code: "value-failed", Severity: Critical, Kind: Handlers,
		Text:  "value {1} is not completed: {2}",
		Cause: "a handler for the value has failed or cannot run",
		Fix: Do("{} shows the output. The agent repeats the run by itself, and at once after {}",
			Here("secgossip handlers runs"), Here("secgossip reload")),
	})
	ValueSpoiled = ValueFailed.withWording(Declaration{
		Text:  "value {1} may be half replaced: the run failed for a later event ({2})",
		Cause: "the step of a rollout or another event has failed or was interrupted, and the agent does not repeat it",
		Fix: Do("{} shows the text on each host; go back with {}, or deploy again",
			Here("secgossip get {1}"), Here(RollbackCommand("{1}"))),
	})
	ValueReplaced = declare(Declaration{
		Code: "value-replaced", Severity: Advice, Kind: Handlers,
		Text:  "value {1} differs from the text of the latest run",
		Cause: "a rollout is under way or has stopped, or an event has tried another text",
		Fix: Do("{} shows the text on each host; if no rollout or trial is under way, set the right text",
			Here("secgossip get {1}")),
	})
	ValueNotRun = declare(Declaration{
		Code: "value-not-run", Severity: Warning, Kind: Handlers,
		Text:  "value {1} is not completed: {2}",
		Cause: "a host runs a value only while its client and its keeper are valid, and its signers allow it",
		Fix: Do("if the value is still right, let any client set it again. " +
			"A handler with signers needs a listed client and a usable file"),
	})
	ValueOvertaken = ValueNotRun.withWording(Declaration{
		Text:  "value {1} is not completed: a later event has replaced it on this host",
		Cause: "new hosts still get the value",
		Fix:   Do("{} shows both texts; set the right text again", Here("secgossip get {1}")),
	})
	ValueRunning = declare(Declaration{
		Code: "value-pending", Severity: Advice, Kind: Handlers,
		Text: "value {1} is not completed: a handler is running or waits for its turn",
		Fix:  Do("wait: {} shows the progress", Here("secgossip get {1}")),
	})
	ValueStarting = ValueRunning.withWording(Declaration{
		Text: "value {1} is not completed: the agent has started, and first compares its values with other hosts",
		Fix:  Do("wait: this takes at most 2 minutes"),
	})
	ValuesDiffer = declare(Declaration{
		Code: "values-differ", Severity: Warning, Kind: Handlers,
		Text:  "the values of this host differ from those of other members",
		Cause: "no TCP connection to a member succeeds, or a host cannot verify the keeper that signed a value",
		Fix: Do("{} tests the connections; if they work, start a keeper, or set the values again",
			Here("secgossip doctor")),
	})
	ValueStranded = declare(Declaration{
		Code: "value-stranded", Severity: Warning, Kind: Handlers,
		Text:  "new hosts do not receive value {1}",
		Cause: "its keeper {2} has ended, and no other keeper has signed the value",
		Fix:   Do("{3}"),
	})
	ValueLacking = ValueStranded.withWording(Declaration{
		Text: "the values of this host differ from those of other members: it lacks the latest value {1}",
	})
)

// RollbackCommand returns the command that goes back to an earlier text of a value, with a placeholder for that text.
func RollbackCommand(name string) string { return "secgossip set --wait " + name + " EARLIER-TEXT" }
