package main

// mayBeCutOff reports whether the failed members may be running without this host. They may then use a newer epoch.
//
// That is assumed if the host reaches no member, or if it reaches no keeper and at most half of the members. If the
// only failed member is known to have crashed, the network is not split.
func (v healthView) mayBeCutOff() bool {
	live, failed := v.Members["alive"]+v.Members["suspect"]+v.Members["leaving"], v.Members["failed"]
	if failed == 0 || failed == 1 && v.crashedCount == 1 {
		return false
	}
	return failed >= live && (live == 1 || v.Keeper == "")
}
