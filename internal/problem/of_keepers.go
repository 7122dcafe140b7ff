package problem

// OneKeeper is advice for a cluster that depends on a single host.
var OneKeeper = declare(Declaration{
	Code: "one-keeper", Severity: Advice, Kind: Keys, IsUnshared: true,
	Text:  "{1} is the only keeper, so \"set\" and \"invite\" will fail while it is down",
	Cause: "the cluster has three or more hosts, and only the root key can create another keeper",
	Fix: Do("add a second keeper: {}",
		Here("secgossip pki issue node NAME --role keeper --root-file FILE --out - | "+
			"ssh root@HOST secgossip enroll --start")),
})
