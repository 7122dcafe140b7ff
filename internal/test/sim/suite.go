//go:build linux

package sim

// stories holds fixed sequences of steps. They use the same checks as random steps. A change of the product or of the
// simulator changes the run of a seed, but a story keeps its meaning. README.md lists the fault behind each story.
var stories = map[string]func(*step){
	"origin-restarts":        (*step).restartOrigin,
	"member-behind-nat":      (*step).joinWithNAT,
	"slow-link":              (*step).setOverSlowLink,
	"replaced-handler":       (*step).replaceHandler,
	"changed-filter":         (*step).changeFilter,
	"unseen-tags":            (*step).fireForUnseenTags,
	"failure-and-power-cut":  (*step).cutPowerAfterFailure,
	"expired-member":         (*step).expireMember,
	"empty-success":          (*step).waitWithoutHosts,
	"many-names":             (*step).unsetManyNames,
	"set-with-a-wrong-clock": (*step).setWithWrongClock,
	"crash-in-a-run":         (*step).crashInRuns,
	"start-with-clock-ahead": (*step).startWithClockAhead,
	"value-with-clock-ahead": (*step).interruptValueWithClockAhead,
	"power-cut-in-first-run": (*step).cutPowerInFirstRun,
	"set-with-two-keepers":   (*step).setAfterClocksWereAhead,
	"eviction-in-a-run":      (*step).evictClientInRun,
	"replaced-run":           (*step).cutPowerInReplacedRun,
	"clock-jump-in-query":    (*step).correctClocksInQuery,
	"replaced-event":         (*step).replaceEvent,

	"one-public-host":         (*step).restartOnlyPublicHost,
	"public-host-reboots":     (*step).rebootOnlyPublicHost,
	"old-epochs-with-nat":     (*step).removeEpochsWithNAT,
	"cut-off-behind-nat":      (*step).cutOffHostBehindNAT,
	"tags-behind-nat":         (*step).missTagsBehindNAT,
	"query-behind-nat":        (*step).askBehindNAT,
	"tags-of-public-host":     (*step).changeTagsOfOnlyPublicHost,
	"dead-join-address":       (*step).joinWithDeadAddress,
	"clock-jump-in-rotation":  (*step).finishRotationWithClocksAhead,
	"five-weeks-isolated":     (*step).isolateForFiveWeeks,
	"keeper-dies-in-rotation": (*step).killRotatingKeeper,
	"keeper-with-a-full-disk": (*step).fillDiskOfKeeper,
	"only-keeper-is-off":      (*step).stopOnlyKeeper,
	"blackout-after-rotation": (*step).cutPowerAfterRotation,
	"two-years":               (*step).passTwoYears,

	"each-host-is-off":            (*step).switchOffEachHost,
	"first-agent-is-cut-off":      (*step).cutOffFirstAgent,
	"agent-is-lost-in-a-call":     (*step).loseAgentAtEachMoment,
	"rollback-in-a-rollout":       (*step).rollBackDuringRollout,
	"rollback-of-a-failing-value": (*step).rollBackFailingValue,
	"rollback-with-skewed-clocks": (*step).rollBackWithSkewedClocks,
	"hosts-come-in-a-rollout":     (*step).changeHostsDuringRollout,
	"client-dies-in-a-rollout":    (*step).killClientOfRollout,
	"agent-dies-in-a-rollout":     (*step).restartAgentDuringRollout,
	"same-text-twice":             (*step).setSameTextTwice,
	"rollback-of-a-hanging-run":   (*step).rollBackHangingRelease,
	"release-crashes-its-host":    (*step).deployCrashingRelease,

	"scale-in-and-out":   (*step).scaleInAndOut,
	"return-after-leave": (*step).returnAfterLeave,
	"leave-before-step":  (*step).leaveBeforeStep,
	"deploy-during-boot": (*step).deployDuringBoot,
}

// slowStories lists the stories that the flag -all adds to the fixed suite.
var slowStories = []string{"many-names", "two-years"}

// Each of these seeds has failed at some time, or was once a part of the suite.
const (
	// fixedSeeds lists the seeds of the fixed suite, which has time only for cheap seeds.
	fixedSeeds = "5,8,19,22,47,50,57,94,3016,3022,3042,3068,4031,5336"

	// furtherSeeds lists the seeds that the flag -all adds to the fixed suite.
	furtherSeeds = "1-4,6,7,9-13,20,23,28,39,43,59,71,79,86,104,105,108,113,123,126,130-133,145,171,208,212,223,461," +
		"530,2017,4008,4050,5013,5070,5094,5371,5423,6075,6477,20503,21455," +
		"31022,31029,32082,33320,35181,35366,37015,37024,37058,39456,39675,39726,39755,43093,43509,43973," +
		"46020,46115,46172,47165,47430"
)
