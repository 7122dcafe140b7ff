package docs

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// symptoms maps the first cell of each row in troubleshooting.md to the tests that reproduce the fault on
// real agents. The tests check the quoted message. For a fault of a host or the cluster, they also check
// `secgossip status`. Scripts are named as subtests of TestScripts.
var symptoms = map[string]string{
	// A host does not join.
	"ADDRESS refuses the connection: is the agent running there?":   "TestSymptomsHaveTheCausesOfTheManual",
	"keeper not reached: no route to ADDRESS":                       "TestHostBehindPortMappingThatDoesNotAdvertiseItIsNotJoined",
	"no answer from ADDRESS: is port N open there, TCP and UDP?":    "TestSymptomsHaveTheCausesOfTheManual",
	"closed before the handshake: it is not a node of this cluster": "TestSymptomsHaveTheCausesOfTheManual",
	"it closed the connection when it saw this node's certificate":  "TestHostThatOldMembersRejectReportsTheCause",
	"only this node answered":                                       "TestScripts/signals",
	"no gossip key yet: waiting for a member to fetch it from":      "TestScripts/memory",
	// The agent does not start.
	"not set up":                           "TestSymptomsHaveTheCausesOfTheManual TestScripts/agent_home",
	"expired: ended":                       "TestScripts/agent_home",
	"this node was evicted by keeper NAME": "TestSymptomsHaveTheCausesOfTheManual TestScripts/revoke",
	"another agent is running with":        "TestSymptomsHaveTheCausesOfTheManual TestScripts/agent_address",
	"address ADDRESS is already in use":    "TestScripts/agent_address",
	"is already set at":                    "TestStatusNamesTheProblemsOfOtherHosts TestScripts/agent_settings",
	"KiB are allowed and N KiB needed":     "TestAgentWithALowMemlockLimitNamesTheSetting",
	// A command fails.
	"agent unreachable":                                         "TestSymptomsHaveTheCausesOfTheManual TestScripts/usage",
	"agent stopped":                                             "TestScripts/event",
	"another node than expected":                                "TestScripts/own_agent",
	"do not believe what answers there":                         "TestScripts/own_agent",
	"has no valid certificate of this cluster":                  "TestScripts/event",
	"commands need a client, and this home has a node alone":    "TestSymptomsHaveTheCausesOfTheManual",
	"only root can ask the agent of this host without a client": "TestScripts/host",
	"needs the grant \"event:deploy\"":                          "TestScripts/event",
	"unauthenticated":                                           "TestScripts/event",
	"this node is not a keeper":                                 "TestScripts/rotate",
	"the agent stayed busy":                                     "TestScripts/busy",
	"some nodes were not reached":                               "TestScripts/deploy",
	"some nodes did not answer":                                 "TestScripts/query",
	// An event does not run.
	"secgossip handlers runs --event ID lists no run":        "TestScripts/handlers",
	"Permission denied, Read-only file system":               "TestSymptomsHaveTheCausesOfTheManual",
	"may not have done all of its work in status":            "TestSymptomsHaveTheCausesOfTheManual",
	"no new privileges, Interactive authentication required": "TestSymptomsHaveTheCausesOfTheManual TestNotesDescribeRefusedWork",
	"socket: Operation not permitted, curl exits with 7":     "TestSymptomsHaveTheCausesOfTheManual",
	"is degraded in status":                                  "TestStatusNamesTheProblemsOfOtherHosts",
	"expired while this host was down or cut off":            "TestScripts/missed",
	// Members fail, or are missing.
	"failed in members, and the host is off":                     "TestStatusNamesTheProblemsOfOtherHosts",
	"failed in members, and the host is up":                      "TestStatusNamesTheProblemsOfOtherHosts",
	"flapping in status":                                         "TestScripts/problems",
	"udp to a member is blocked: its packets go by tcp":          "TestStatusNamesTheProblemsOfOtherHosts",
	"no member can open a TCP connection to this host":           "TestStatusNamesTheProblemsOfOtherHosts",
	"two hosts run as node NAME":                                 "TestScripts/copied",
	"another host uses the keys of node NAME":                    "TestSilentCopyOfAHomeIsReportedEverywhere",
	"peer rejected":                                              "TestScripts/revoke",
	"no live keeper":                                             "TestScripts/status",
	"this node is not on the trust list":                         "TestRootKeyRestoresControlAfterATheft",
	"too old for trust lists, and may still accept the attacker": "TestAgentWithoutTrustListsStaysAMember",
	// Other log messages.
	"unauthenticated traffic rejected":                                            "TestSymptomsHaveTheCausesOfTheManual",
	"keyring cannot be written, state file cannot be written":                     "TestMemberWithAFullDiskStaysAndFollows TestAgentWithAFullStateDiskReportsItAndStaysAMember",
	"state file damaged, renamed to .bad":                                         "TestScripts/state",
	"reading a state file, and the agent ends":                                    "TestScripts/state",
	"the root of the cluster is being replaced, and the old one is still trusted": "TestScripts/rotate_root",
	"changed settings need a restart":                                             "TestScripts/handlers",
	"force-leave of this node refuted":                                            "TestScripts/life",
}

// symptomsInVirtualTime is like symptoms, for faults that are reproduced only in virtual time. These tests
// check the problem list that `status` shows.
var symptomsInVirtualTime = map[string]string{
	// These faults need a wrong clock.
	"the clock of this host is wrong, the clock of a node is wrong": "TestKeeperWithAWrongClockFollowsAndDoesNotAct",
	"connections with a wrong time refused":                         "TestNodeThatStartsWithAWrongClockIsBackWhenItIsRight",
	// This fault appears only after a wait of ten minutes.
	"missing that no member has any more": "TestEventsThatNoMemberKeepsAreCounted",
	// This fault needs a network partition at the right moment.
	"the trust list has ended statements that this keeper signed without it": "TestKeeperNamesItsStatementsThatTheListHasEnded",
	// These faults need a malicious member.
	"member reports live members as failed":  "TestOneAccuserCannotFailAMember",
	"member sent invalid authenticated data": "TestReportsOfAQuarantinedMemberAreIgnored",
}

// symptomRows returns the first cell of each table row in troubleshooting.md.
func symptomRows(t *testing.T) []string {
	t.Helper()
	heads := regexp.MustCompile(`(?m)^\|.*\n\| ---.*\n`)
	return allMatches(`(?m)^\| (.+?) \|`, heads.ReplaceAllString(read(t, "troubleshooting.md"), ""))
}

// partsOf splits a quoted message into the parts that appear literally in the output. It splits at
// placeholders and at ": ", which joins wrapped errors.
func partsOf(message string) (parts []string) {
	varies := regexp.MustCompile(`ADDRESS|NAME|ID|\bN\b|"event:deploy"|evicted|: `)
	for _, part := range varies.Split(strings.TrimPrefix(message, "secgossip "), -1) {
		parts = append(parts, strings.Trim(part, " "))
	}
	return parts
}

func TestEverySymptomHasATestThatMakesIt(t *testing.T) {
	tests := testsByName(t)
	named := maps.Clone(symptoms)
	maps.Copy(named, symptomsInVirtualTime)
	var rows []string
	for _, cell := range symptomRows(t) {
		row := strings.ReplaceAll(cell, "`", "")
		rows = append(rows, row)
		text := ""
		for _, name := range strings.Fields(named[row]) {
			if tests[name] == "" {
				t.Errorf("%q names %s, which is no test", row, name)
			}
			text += tests[name]
		}
		messages := allMatches("`([^`]+)`", cell)
		if text == "" || len(messages) == 0 {
			t.Errorf("troubleshooting.md: the row %q quotes nothing, or the tables in this file name no test for it", row)
			continue
		}
		for _, message := range messages {
			for _, part := range partsOf(message) {
				if !strings.Contains(text, part) {
					t.Errorf("troubleshooting.md quotes %q, and the tests %s do not", message, named[row])
				}
			}
		}
	}
	compare(t, "symptoms", rows, slices.Collect(maps.Keys(named)))
}

// The page must quote each message exactly, so that a reader can search for it.
func TestTroubleshootingQuotesTheProgram(t *testing.T) {
	program := strings.Join(literalsOf(t, "../cmd", "../secgossip", "../internal", "../handler", "../keyring", "../rpcauth", "../pki", "../client"), "\n")
	ofTheSystem := []string{"Permission denied", "Read-only file system", "socket: Operation not permitted", "no new privileges", "Interactive authentication required"}
	for _, cell := range symptomRows(t) {
		for _, message := range allMatches("`([^`]+)`", cell) {
			if strings.HasPrefix(message, "secgossip ") || slices.Contains(ofTheSystem, message) {
				continue
			}
			for _, part := range partsOf(message) {
				if !strings.Contains(program, part) {
					t.Errorf("troubleshooting.md has %q, and the program never writes %q", message, part)
				}
			}
		}
	}
}
