package problem

import "strings"

// Agents up to protocol 1.9 send no problem codes, so this file matches their message texts. No other code
// may do that. Do not update the phrases below when the text of a declaration changes.

// CodeOfOlderText returns the code for a description that an agent of an earlier release has written.
func CodeOfOlderText(description string) string {
	for _, known := range []struct {
		phrase string
		*Declaration
	}{
		{" is degraded: it cannot run", HandlerCannotRun}, {" is degraded: too slow", HandlerSlow},
		{" is degraded: ", HandlerTimeout}, {" events unhandled, the last at ", HandlerDropped},
		{" was changed after it failed for ", HandlerChanged}, {") failed for ", HandlerFailed},
		{" may not have done all of its work", HandlerIncomplete}, {" came out of order", EventLate},
		{" expired while this host was down", EventsExpired}, {" missing that no member has", EventsLost},
		{"no member answered yet", NotJoined}, {"no answer from ", NoAnswer}, {"flapping: ", Flapping},
		{"no live keeper", NoKeeper}, {"not known to use epoch", EpochBehind},
		{"files cannot be written", FilesUnwritable}, {"the audit log cannot be written", AuditUnwritable},
		{"the clock of this host is wrong", ClockWrong}, {"changed settings need a restart", RestartNeeded},
		{"TCP connection to this host at ", TCPBlocked}, {"reaches this host at ", UDPBlocked},
		{"no UDP packet of this host", UDPOutBlocked}, {"the cluster's root", RootOnHost},
		{"another host uses the keys", KeysStolen}, {"two hosts run as node", NodeCopied},
		{" got nothing", InvitationReused}, {"the trust list has ended statements", StatementsEnded},
	} {
		if strings.Contains(description, known.phrase) {
			return known.Code
		}
	}
	return Unknown.Code
}

// IsOlderError reports whether text is the error that an agent of an earlier release sends for the problem d.
func IsOlderError(text string, d *Declaration) bool {
	phrase := map[*Declaration]string{
		NameAlive: "is alive", NotKeeper: "not a keeper", NoKeeper: "keeper",
		OldAgentForHosts: "malformed", OldAgentForPayload: "extraneous data",
	}[d]
	return phrase != "" && strings.Contains(text, phrase)
}

// ParseOlderLayer reads an entry of the section "sandbox" of an older agent's info. ok is false for an enforced layer.
func ParseOlderLayer(entry string) (cause, fix string, ok bool) {
	detail, ok := strings.CutPrefix(entry, "enforced: false (")
	cause, fix, _ = strings.Cut(strings.TrimSuffix(detail, ")"), "; fix: ")
	return cause, fix, ok
}
