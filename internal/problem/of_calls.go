package problem

// Reasons why an agent refuses an RPC call. The agent provides the text, and the calling command adds the fix.
var (
	NameAlive = declare(Declaration{
		Code: "name-alive", Severity: Critical,
		Fix: Do("use another name; or, to replace that host, stop its agent first"),
	})
	NameTaken = declare(Declaration{
		Code: "name-taken", Severity: Critical,
		Fix: Do("use another name; or evict it with {}, which needs the grant node:evict",
			Here("secgossip evict NAME")),
	})
	NotKeeper = declare(Declaration{
		Code: "not-a-keeper", Severity: Critical,
		Fix: Do("call a keeper with --rpc-addr: {} shows the acting keeper", Here("secgossip status")),
	})
	OldAgentForHosts = OldAgent.withWording(Declaration{
		Fix: Do("that agent is older than this command, and invites hosts one by one: upgrade it, " +
			"or leave out --hosts"),
	})
	OldAgentForPayload = OldAgent.withWording(Declaration{
		Fix: Do("this payload and the grants of this client are too long for that agent: upgrade all hosts, " +
			"or shorten the payload"),
	})
)
