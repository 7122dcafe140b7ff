package problem

// Problems that let an attacker escape or prevent an eviction.
var (
	EvictionUnconfirmed = declare(Declaration{
		Code: "eviction-unconfirmed", Severity: Warning, Kind: Security, Key: "unconfirmed eviction",
		Text:  "keeper {1} has not confirmed the eviction of {2}, and may still issue identities for it",
		Cause: "that keeper is down, was pruned or is unreachable",
		Fix: Do("start it. If it is gone for good, run {}. If it is up but cannot reach the cluster, "+
			"close its ports or treat it as stolen: {}",
			OnKeeper("secgossip evict NAME"), Here("secgossip evict NAME --root-file FILE --since TIME")),
	})
	LateGuests = declare(Declaration{
		Code: "late-enrollment", Severity: Warning, Kind: Security, Key: "guests of {1}",
		Text:  "{1} was evicted, but invited these identities via a keeper that missed the eviction: {2}",
		Cause: "the cluster cannot tell your own hosts and clients from the attacker's",
		Fix: Do("run {} for any that are not yours. This warning clears in a day",
			OnKeeper("secgossip evict NAME --with-invited")),
	})
	LateHosts = LateGuests.withWording(Declaration{
		Text: "these hosts used {1} after an eviction had closed it: {2}",
		Fix:  LateGuests.Fix,
	})
	RevocationsCrowded = declare(Declaration{
		Code: "revocations-crowded", Severity: Warning, Kind: Security, Key: "revocations", IsUnshared: true,
		Text: "the cluster holds {1} revocations that it cannot drop, and will refuse ordinary evictions " +
			"once it has {2}",
		Cause: "an eviction is stored for 120 days, and a ban forever",
		Fix: Do("to see who requested them, run {}. Do not evict hosts that were simply shut down",
			OnKeeper("secgossip audit show --all-agents")),
	})
	RevocationsFull = RevocationsCrowded.withWording(Declaration{
		Fix: Do("on the keeper, run {}, then retry the eviction there with --home ./rescue within an hour. "+
			"For a host, you can run {} instead. If there is still no room, sign a trust list, "+
			"which locks out all clients and clears all revocations: {}",
			OnKeeper("secgossip pki issue client rescue --grant admin --out rescue"),
			OnKeeper("secgossip evict NAME --root-file FILE"),
			OnKeeper("secgossip evict NAME --root-file FILE --since TIME")),
	})
)
