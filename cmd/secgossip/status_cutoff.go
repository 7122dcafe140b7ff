package main

// mayBeCutOff reports whether the failed members may be running without this host. They may then use a newer epoch.
//
// The result is true if the host reaches no member, or if it reaches no keeper and at most half of the
// members. It is false if the only failed member is known to have crashed.
func (v healthView) mayBeCutOff() bool {
	live, failed := v.Members["alive"]+v.Members["suspect"]+v.Members["leaving"], v.Members["failed"]
	if failed == 0 || failed == 1 && v.crashedCount == 1 {
		return false
	}
	return failed >= live && (live == 1 || v.Keeper == "")
}
