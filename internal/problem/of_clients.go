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
	UnusedClientEnds = StoredClientEnds.withWording(Declaration{
		Cause: "it has not been used since its renewal was due",
		Fix: Do("use the client once to renew it. If it is a stored secret, replace it with the output of {}. "+
			"If you no longer need it, run {}",
			SecretCommand,
			OnKeeper("secgossip evict client {1}")),
	})
)
