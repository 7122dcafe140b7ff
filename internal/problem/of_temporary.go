package problem

// Problems of temporary hosts, which are expected to leave the cluster.
var (
	TemporaryNoAnswer = declare(Declaration{
		Code: "temporary-no-answer", Severity: Advice, Kind: Members, Key: "temporary",
		IsUnshared: true, IsUnanswered: true,
		Text: "no answer from the temporary hosts {1}",
		Cause: "they were terminated without a clean shutdown, " +
			"or a firewall is blocking traffic between them and this host",
		Fix: Do("no action needed: the cluster will stop waiting for a temporary host after 10 minutes"),
	})
	InvitationClosed = declare(Declaration{
		Code: "invitation-closed", Severity: Advice, Kind: Members,
		Text:  "{1} for {2} was closed because {3}",
		Cause: "evicting a host or client also closes the invitations that it holds",
		Fix: Do("if new hosts need it, run {} on this keeper. Otherwise run {}",
			Here("secgossip invite --hosts {4} --valid 30d {2}"), Here("secgossip evict {1}")),
	})
)
