package problem

// SecretCommand is the command that prints the secret of a new client, as for a CI job.
var SecretCommand = OnKeeper("secgossip invite client NEW-NAME --life 180d --grant GRANT | secgossip enroll --out -")

// The problems of clients, which their keeper finds. {1} is the name of the client, and {2} is its expiry.
var (
	StoredClientEnds = declare(Declaration{
		Code: "secret-ends", Severity: Warning, Kind: Certificates,
		Text:  "client {1} expires at {2}",
		Cause: "it was issued with --life, or it does not store its renewals, as in a CI job",
		Fix: Do("replace its secret with the result of {}. Then end the old client with {}",
			SecretCommand,
			OnKeeper("secgossip evict client {1}")),
	})
	UnusedClientEnds = StoredClientEnds.withWording(Declaration{
		Cause: "it has not been used since its renewal was due",
		Fix: Do("use the client once, which renews it. If it is a stored secret, replace it with the result of {}. "+
			"If it is no longer needed, run {}",
			SecretCommand,
			OnKeeper("secgossip evict client {1}")),
	})
)
