package problem

// Problems that let an attacker escape or prevent an eviction.
var (
	EvictionUnconfirmed = declare(Declaration{
		Code: "eviction-unconfirmed", Severity: Warning, Kind: Security, Key: "unconfirmed eviction",
		Text:  "keeper {1} has not confirmed the eviction of {2}, and may still issue identities for it",
		Cause: "that keeper is off, pruned, cut off or too old",
		Fix: Do("start or upgrade it. If it is gone for good, run {}. "+
			"If it runs but cannot reach the cluster, close its ports, or treat it as stolen: {}",
			OnKeeper("secgossip evict NAME"), Here("secgossip evict NAME --root-file FILE --since TIME")),
	})
	LateGuests = declare(Declaration{
		Code: "late-enrollment", Severity: Warning, Kind: Security,
		Text:  "the evicted {1} has invited these identities at a keeper that had missed the eviction: {2}",
		Cause: "an honest host or client looks the same as one of the attacker",
		Fix: Do("run {} for each that is not yours. This warning ends after a day",
			OnKeeper("secgossip evict NAME --with-invited")),
	})
	LateHosts = LateGuests.withWording(Declaration{
		Text: "these hosts have used {1} after the eviction that closed it: {2}",
		Fix:  LateGuests.Fix,
	})
	RevocationsCrowded = declare(Declaration{
		Code: "revocations-crowded", Severity: Warning, Kind: Security, Key: "revocations", IsUnshared: true,
		Text:  "the cluster stores {1} revocations that it cannot drop, and ordinary evictions end at {2}",
		Cause: "an eviction holds its slot for 120 days, and a ban for ever",
		Fix: Do("find the caller with {}. Do not evict hosts that have merely ended",
			OnKeeper("secgossip audit show --all-agents")),
	})
	RevocationsFull = RevocationsCrowded.withWording(Declaration{
		Fix: Do("on the keeper, run {}, and repeat the eviction there with --home rescue within an hour. "+
			"For a host, you can run {} instead. If no slot is left, a trust list ends all clients and "+
			"revocations: {}", OnKeeper("secgossip pki issue client rescue --grant admin --out rescue"),
			OnKeeper("secgossip evict NAME --root-file FILE"),
			OnKeeper("secgossip evict NAME --root-file FILE --since TIME")),
	})
)
