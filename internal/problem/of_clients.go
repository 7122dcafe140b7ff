package problem

// SecretCommand is the command that prints the secret of a new client, as for a CI job.
var SecretCommand = OnKeeper("secgossip invite client NEW-NAME --life 180d --grant GRANT | secgossip enroll --out -")

// The problems of clients, which their keeper finds. {1} is the name of the client, and {2} is its expiry.
var (
	StoredClientEnds = declare(Declaration{
		Code: "secret-ends", Severity: Warning, Kind: Certificates,
		Text:  "client {1} expires at {2}",
		Cause: "it was issued with --life, or it does not save its renewed certificates, as in a CI job",
		Fix: Do("replace its secret with the output of {}. Then evict the old client: {}",
			SecretCommand,
			OnKeeper("secgossip evict client {1}")),
	})
	// {3} is the name of the evicted keeper.
	StoredClientStranded = StoredClientEnds.withWording(Declaration{
		Text:  "client {1} still uses a token from the evicted keeper {3}, which new keepers refuse",
		Cause: "it does not save its renewed token, as in a CI job. It needs a keeper that has seen that token",
	})
	UnusedClientEnds = StoredClientEnds.withWording(Declaration{
		Cause: "it has not been used since its renewal was due",
		Fix: Do("use the client once to renew it. If it is a stored secret, replace it with the output of {}. "+
			"If you no longer need it, run {}",
			SecretCommand,
			OnKeeper("secgossip evict client {1}")),
	})
)

// The problems that a client finds with its own agents. {1} is the name of a host, and {2} is the failure of the call.
var (
	AgentLost = declare(Declaration{
		Code: "agent-lost", Severity: Warning, Kind: Network,
		Text:  "{1} is alive, but this client cannot call its agent ({2})",
		Cause: "that host has a new address, or its RPC port is closed. Commands work only while another agent answers",
		Fix: Do("check `rpc-addr` on {1}, and that firewalls allow that port, or stop calling that agent with {}",
			Here("secgossip agents remove {1}")),
	})
	AgentMayBeLost = AgentLost.withWording(Declaration{
		Text: "this client cannot call the agent of {1} ({2}), and may not read whether that host is alive",
	})
)
