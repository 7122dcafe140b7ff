package problem

// RestoreJobs is the last step of a hint that gives a host a new, empty home.
var RestoreJobs = Do("restore the host's jobs with {} on the laptop",
	OnOther("secgossip apply site/hosts"))

// RootExpired replaces RootEnds after the expiry, when every host needs a new home.
var RootExpired = RootEnds.withWording(Declaration{
	Fix: Do("the root key has expired and can no longer be replaced, " +
		"so create a new cluster (see docs/guides/emergency.md)"),
})
