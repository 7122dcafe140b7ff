package defences

// answerRemovals are the removals for the answers of agents and keepers, and for requests that could cost much.
var answerRemovals = []removal{
	{
		id: "C25", effect: "a client accepts any member in an answer",
		file: "internal/rpc/members.go", test: "TestInvalidMemberFailsTheCall",
		old: "checkMember(member); err != nil",
		new: "checkMember(member); err != nil && false",
	},
	{
		id: "C25", effect: "one host hides the hosts that an event selects",
		file: "cmd/secgossip/internal/cluster/outcome_targets.go", test: "TestTargetsFollowFromTheFiltersThatHostsReport",
		old: "!proto.Equal(filters, event.GetTargets())",
		new: "!proto.Equal(filters, filters)",
	},
	{
		id: "C25", effect: "a client accepts any name among the targets of an event",
		file: "cmd/secgossip/internal/cluster/outcome_targets.go", test: "TestInvalidTargetsAreRefused",
		old: "probe.Check() != nil",
		new: "probe.Name == \"\"",
	},
	{
		id: "K03", effect: "each client reads the filters of events",
		file: "rpcauth/report_grant.go", test: "TestResultsAndFiltersOfEventsNeedAGrant",
		old: "return token.Require(OutcomeGrant)",
		new: "return nil",
	},
	{
		id: "C25", effect: "other bytes count as a host without the job",
		file: "internal/runs/question/report.go", test: "TestReportForAnotherQuestionIsRefused",
		old: "hasProgress != r.NeedsProgress",
		new: "(hasProgress && false)",
	},
	{
		id: "C15", effect: "a copy of a host hides a failed job",
		file: "internal/runs/verdict/verdict.go", test: "TestCopyMakesOnlyASuccessUnknown",
		old: "return OfState(Copied)",
		new: "return h",
	},
	{
		id: "L12", effect: "root accepts any member from the host socket",
		file: "internal/rpc/host.go", test: "TestInvalidMemberFailsTheCall",
		old: ", memberCheckInterceptor(socket))",
		new: ")",
	},
	{
		id: "C25", effect: "a member's link-local address fails the list of an honest agent",
		file: "internal/agent/service/records.go", test: "TestListedAddressKeepsOnlyAPlainZone",
		old: "scalar.DropOddZone(m.Endpoint.Addr()).String()",
		new: "m.Endpoint.Addr().String(); _ = scalar.DropOddZone",
	},
	{
		id: "C12", effect: "completion passes any name to the shell",
		file: "cmd/secgossip/internal/cli/complete.go", test: "TestCompletionOffersOnlyPlainNames",
		old: "!plainCompletion().MatchString(result)",
		new: "false",
	},
	{
		id: "C12", effect: "a keeper chooses the join targets of a new host",
		file: "internal/agent/settings/home.go", test: "TestJoinAddressFromAKeeperCannotHideAProgram",
		old: "checkJoinAddresses(text, c.RetryJoin); err != nil",
		new: "checkJoinAddresses(text, c.RetryJoin); err != nil && false",
	},
	{
		id: "C25", effect: "a cut connection hides the trust lists from an enrollment",
		file: "pki/tls.go", test: "TestLargestAnswerSharesItsRecordWithTheTrustLists",
		testDir: "internal/identity/enroll",
		old:     "config.DynamicRecordSizingDisabled = true",
		new:     "",
	},
	{
		id: "C13", effect: "the text of a host is a command of a CI system",
		file: "cmd/secgossip/internal/term/text.go", test: "TestTextIsNoCommandOfACISystem",
		old: "return sanitize.DisarmCICommands(escapeUnprintable(s))",
		new: "_ = sanitize.DisarmCICommands; return escapeUnprintable(s)",
	},
	{
		id: "C13", effect: "JSON contains a command of a CI system",
		file: "internal/parse/sanitize/sanitize.go", test: "TestJSONHasNoCommandOfACISystem",
		old: "`#\\u0023$1[`",
		new: "`$0`",
	},
	{
		id: "C10", effect: "waiting requests keep their compiled tag filters",
		file: "rpcauth/filter_matcher.go", test: "TestWaitingFiltersKeepOnlyTheirTextAndTheirResults",
		old: "m.compiled = weak.Make(&expressions)",
		new: "m.compiled = weak.Make(&expressions); " +
			"go func(kept *[]*regexp.Regexp) { <-make(chan bool); println(kept) }(&expressions)",
	},
	{
		id: "C10", effect: "a repeated class takes megabytes",
		file: "internal/parse/pattern/pattern.go", test: "TestRepeatedClassNeedsLittleMemory",
		testDir: "rpcauth",
		old:     "`(?:)` + expression",
		new:     "expression",
	},
	{
		id: "L13", effect: "serf-proxy compiles expressions of any size",
		file: "internal/serf/filter.go", test: "TestExpressionsThatNeedMuchMemoryAreRefused",
		old: "steps > maxSteps",
		new: "steps < 0",
	},
	{
		id: "C10", effect: "FireEvents accepts any number of entries",
		file: "internal/agent/service/events.go", test: "TestFireEventsRefusesTooManyEntries",
		old: "count > maxEventsPerCall",
		new: "count < 0",
	},
	{
		id: "C16", effect: "answers, tags and joins fill the audit log",
		file: "internal/agent/netprocess/audit.go", test: "TestNoKindOfCallHidesAnotherInTheAuditLog",
		old: "a.addLimitedRecord(method, record, 1)",
		new: "a.addRecord(record)",
	},
	{
		id: "C16", effect: "an event that runs after a crash is missing from the audit log",
		file: "internal/agent/netprocess/audit.go", test: "TestAuditLogHasAnEventOnceAcrossARestart",
		old: "return a.earlierEvents[event.Record().RequestKey()]",
		new: "return true",
	},
	{
		id: "C16", effect: "one kind of call hides another in the audit log",
		file: "internal/agent/netprocess/audit.go", test: "TestNoKindOfCallHidesAnotherInTheAuditLog",
		old: "a.addLimitedRecord(method, record, 1)",
		new: "a.addLimitedRecord(eventBudget, record, 1)",
	},
	{
		id: "C13", effect: "refused calls fill the agent's log",
		file: "internal/agent/netprocess/rpc.go", test: "TestRefusedCallsWriteFewLogLines",
		old: "!p.audits.auditCallDecision(r, target)",
		new: "!p.audits.auditCallDecision(r, target) && false",
	},
	{
		id: "L01", effect: "OPTIONS * gets an answer without a token",
		file: "internal/rpc/server.go", test: "TestOptionsRequestGoesThroughTheGate",
		old: "DisableGeneralOptionsHandler: true,",
		new: "",
	},
}
